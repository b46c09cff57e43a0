/** Records that a node sends to a partition's holder for its clients: one closed batch of a named producer. */
export interface Submission {
  /** The producer's id, which the batch names too. */
  producer: number
  batch: Uint8Array
  /** Taken in this lease only, by whoever knows what came before it. */
  lease?: number
  /** The sender wants to know what becomes of each batch, and where it is. */
  isPlaced?: boolean
  /** All earlier batches of the producer were answered, or given up. */
  isFirst?: boolean | undefined
}

/**
 * `not-holder`: send to the holder of the newest lease. `sequence`: records before these have not come. `fenced`: the producer's name was
 * opened anew, and nothing more is taken from this one. `malformed`: it is no whole batch of that producer.
 */
export type Refusal = 'not-holder' | 'sequence' | 'fenced' | 'malformed'

/**
 * What became of a producer's records, as far as that is known now. Who hears of a refusal sends again, in order, from the first
 * record that is not committed: what is there already is found to be.
 */
export interface Settled {
  producer: number
  /** All records with a lower sequence are committed. */
  sequence?: number
  refused?: Refusal
  /** Only the batch is refused that ends with this sequence, not all that is under way. */
  refusedAt?: number
  /** Where the batches are that end with these sequences, as `ProducerTable.check` tells it. */
  places?: [sequence: number, offset: number][]
}
