import { CURRENT } from '../peer/walrus-node.js'
import type { PeerResults, Results } from '../results.js'

/** The peers whose wins need a reason. The log's own variants are excluded. */
export const rivalsOf = ({ peers }: Results): PeerResults[] =>
  peers.filter(({ name }) => name !== CURRENT.default && name !== CURRENT.inline)

const PLAIN_FILE =
  'It passes its input to the operating system unchanged, without record boundaries, checksums, offsets or an index, and the file has no concurrent readers. The log also copies each record twice.'
const LESS_AROUND_SYNC =
  "The log does more around each sync. By default it passes each record to a writer thread and waits to be woken, which `writers: 'inline'` avoids. It also validates the batch, checks that its file has not been deleted or renamed, and records how far other processes may read."
const OWN_SYNC =
  'Each producer writes and syncs its own plain file in its own thread. This takes less CPU time per record, because there is no checksum, offset or index, and no other thread to wake.'
const EMBEDDED = [
  'walrus-rust-append',
  'walrus-rust-append-mmap',
  'walrus-rust-batch-mmap',
  'rocksdb',
  'rocksdb-log',
  'write-stream',
  'better-sqlite3',
]

/** Explains why a peer is faster, by workload and peer. */
export const REASONS: Record<string, Record<string, string>> = {
  'none-10': { 'write-stream': PLAIN_FILE },
  'each-10': { 'write-stream': OWN_SYNC },
  'each-1-wait': Object.fromEntries(EMBEDDED.map((name) => [name, LESS_AROUND_SYNC])),
}
