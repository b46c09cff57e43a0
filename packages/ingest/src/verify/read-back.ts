import type { Topic } from '@walrus-log/actors'
import { systemErrorCode, type WalrusError } from '@walrus-log/core'
import {
  addRecord,
  type ChainTail,
  chainNext,
  emptyContent,
  exportedHash,
  type RecordChain,
  recordHash,
  tailOf,
} from '../checksum.js'
import { headerEntries } from '../export-parts.js'
import type { Answer, StartedService } from '../thread/service.js'
import type { VerifyReply, VerifyRequest } from './messages.js'

const NO_BYTES = new Uint8Array(0)

/** Reads a partition and computes its checksums. Starts again with what remains whenever retention or a trim overtakes it. */
async function readBack(
  topic: Topic,
  recordsRead: BigUint64Array,
  request: VerifyRequest,
): Promise<Answer<VerifyReply>> {
  for (let from = request.from; ;) {
    try {
      const result = await readFrom(topic, recordsRead, request, from)
      if (typeof result !== 'number') return { reply: result }
      from = result
    } catch (error) {
      const first = systemErrorCode(error) === 'OFFSET_OUT_OF_RANGE' ? (error as WalrusError).first : undefined
      if (first === undefined || first <= from) throw error
      from = first
    }
  }
}

/** Returns the offset after a trimmed range, if it meets one. */
async function readFrom(
  topic: Topic,
  recordsRead: BigUint64Array,
  request: VerifyRequest,
  from: number,
): Promise<VerifyReply | number> {
  const { partition, next, isExport } = request
  const isTrimmed = from > request.from
  const content = emptyContent()
  const chains: RecordChain[] = []
  const tracks = new Map<number, Track>()
  for await (const batch of from < next ? topic.read({ from, partition, reuseMemory: true }) : []) {
    if (batch.baseOffset >= next) break
    if (batch.gap === 'trimmed') return batch.to
    // Skip other gaps. Any missing records are detected later, when the counts are compared.
    if (batch.gap !== undefined) continue
    // A trim may end in the middle of a batch.
    let sequence = batch.baseOffset + batch.sequenceShift
    let track = tracks.get(batch.producerId)
    if (!track) {
      const sent = request.chains.filter(({ producerId }) => producerId === batch.producerId)
      const tails = sent.flatMap((chain) => tailOf(chain, isTrimmed ? sequence : 0) ?? [])
      track = new Track(
        tails.sort((left, right) => left.first - right.first),
        chains,
      )
      tracks.set(batch.producerId, track)
    }
    if (track.tails.length === 0) continue
    for (const record of batch) {
      const chain = track.chainOf(sequence++)
      if (!chain) continue
      const { key } = record
      const bytes = record.bytes ?? NO_BYTES
      let hash = recordHash(bytes, key)
      if (isExport) {
        const { timestamp, hasValue, packedHeaders } = record
        hash = exportedHash(hash, timestamp, !hasValue, packedHeaders ? headerEntries(packedHeaders) : undefined)
      }
      addRecord(content, bytes.length + (key?.length ?? 0), hash)
      chain.chain = chainNext(chain.chain, hash)
      chain.records++
    }
    Atomics.add(recordsRead, 0, BigInt(batch.count))
  }
  if (!isTrimmed) return { content, chains }
  return { content, chains, trimmed: { partition, tails: [...tracks.values()].flatMap(({ tails }) => tails) } }
}

/** Maps a producer's records to their chains. Records must arrive in sequence order. */
class Track {
  /** The records to verify, in ascending order. */
  readonly tails: readonly ChainTail[]
  readonly #chains: RecordChain[]
  #at = 0
  #chain: RecordChain | undefined

  constructor(tails: readonly ChainTail[], chains: RecordChain[]) {
    this.tails = tails
    this.#chains = chains
  }

  /** Returns undefined if the sequence is outside all tails. */
  chainOf(sequence: number): RecordChain | undefined {
    let tail = this.tails[this.#at]
    while (tail !== undefined && sequence >= tail.first + tail.records) {
      tail = this.tails[++this.#at]
      this.#chain = undefined
    }
    if (tail === undefined || sequence < tail.first) return undefined
    if (this.#chain === undefined) {
      const { partition, producerId, first, start } = tail
      this.#chain = { partition, producerId, first, records: 0, chain: start }
      this.#chains.push(this.#chain)
    }
    return this.#chain
  }
}

/** `progress` is one BigUint64, to which all threads add the number of records that they have read. */
export async function startReadingBack(
  topic: Topic,
  progress: SharedArrayBuffer,
): Promise<StartedService<VerifyRequest, VerifyReply>> {
  const recordsRead = new BigUint64Array(progress)
  const handle = (request: VerifyRequest): Promise<Answer<VerifyReply>> => readBack(topic, recordsRead, request)
  return { service: { handle, close: async () => {} }, reply: { content: emptyContent(), chains: [] } }
}
