/**
 * A command to a cluster's driver, sent as one JSON line on its standard input. The driver replies to each with one line, and exits with an
 * error on any failure.
 *
 * An entry is 1,024 bytes of text: a three-digit client number, a nine-digit sequence number, and one of 251 slices of a string of letters.
 */
export type Order =
  /** Creates topics with one partition and three replicas. Waits if the cluster is still starting. */
  | { do: 'create'; topics: string[] }
  /**
   * Clients are assigned to the topics round-robin. Each keeps up to `depth` entries in flight, and its first entry is acknowledged before
   * timing starts. If the previous `write` used the same topics, the sequence numbers continue.
   */
  | { do: 'write'; topics: string[]; clients: number; depth: number; seconds: number }
  /** Verifies that the most recently written topics hold exactly the entries that were written, in order for each client. */
  | { do: 'read'; topics: string[] }

export interface Answer {
  count: number
  seconds: number
  /** The longest latency in a `write` with depth 1, if the driver measures it. */
  waitMsMax?: number
}
