import { PAYLOAD_WORKLOADS, SCALING_WORKLOADS } from '../workload.js'

/** This file holds the texts with which the page explains why a peer is faster. They are keyed by workload and peer. */
const PLAIN_FILE =
  'It writes bytes without boundaries, checksums, offsets or an index: what it hands to the system is what it was given, and nobody reads it while it grows.'
const LESS_AROUND_SYNC =
  'Both write and sync in the thread that called. Around its sync the log also checks the batch, looks whether its file still has its name, and writes down up to where other processes may read.'

const OWN_SYNC =
  'Each producer writes and syncs a plain file of its own, in its own thread, which costs it about half the processor time for a record: there is no checksum, offset or index, and nobody to wake.'
const OWN_LOAD =
  'Each is loaded with a share of the most that it does itself, and that is several times as many records for the log.'
const LOOP_PEERS = ['redis', 'sonic-boom', 'write-stream', 'better-sqlite3', 'lmdb', 'classic-level', 'hypercore']

const CHECKED_START =
  'Before it takes a record, the log reads and checks all of the segment that was being written, and syncs what of it had not reached the disk.'

const ONE_FILE = 'It has one file for all topics. Here each has files of its own, and a write of its own in each pass.'
const PLAIN_READ = 'Its readers compare bytes of a plain file, and check no batch, checksum or offset.'
const SHARED_CORES =
  'As far as could be seen, the event loop waits for a core: a producer, the writer’s thread and the kernel’s write-back are three on two cores. What writes in the event loop itself, or less, leaves it one.'

const LESS_COPIED =
  'It hands a value to the system as it was given. The log first copies it to another thread, and makes a checksum of it.'

const LARGE_PAYLOADS = ['payload-102400', 'payload-1048576']
const FILE_PEERS = ['sonic-boom', 'write-stream']
const EMBEDDED = [
  ...FILE_PEERS,
  'walrus-rust-append-mmap',
  'walrus-rust-batch-mmap',
  'rocksdb',
  'better-sqlite3',
  'lmdb',
  'classic-level',
]

const each = (peers: readonly string[], reason: string): Record<string, string> =>
  Object.fromEntries(peers.map((name) => [name, reason]))

const PLAIN_FILES = each(FILE_PEERS, PLAIN_FILE)
const OWN_SYNCS = each(FILE_PEERS, OWN_SYNC)
const PLAIN_READS = each(FILE_PEERS, PLAIN_READ)
const SHARED = each(LOOP_PEERS, SHARED_CORES)

export const REASONS: Record<string, Record<string, string>> = {
  ...Object.fromEntries([...SCALING_WORKLOADS, ...PAYLOAD_WORKLOADS].map(({ name }) => [name, PLAIN_FILES])),
  ...Object.fromEntries(
    LARGE_PAYLOADS.map((name) => [name, { ...PLAIN_FILES, ...each(['lmdb', 'nats'], LESS_COPIED) }]),
  ),
  'none-10': PLAIN_FILES,
  'none-1': PLAIN_FILES,
  'second-10': PLAIN_FILES,
  'second-1': PLAIN_FILES,
  'each-10': OWN_SYNCS,
  'each-1': OWN_SYNCS,
  'each-10-deep': OWN_SYNCS,
  'each-1-wait': {
    ...each([...EMBEDDED, 'walrus-rust-append', 'walrus-rust-batch', 'rocksdb-log', 'rocksdb-bench'], LESS_AROUND_SYNC),
  },
  'topics-10000': { 'rocksdb-log': ONE_FILE },
  'readers-1': PLAIN_READS,
  'readers-4': PLAIN_READS,
  'loop-none': SHARED,
  'loop-each': SHARED,
  tail: each(['redis', 'nats'], OWN_LOAD),
  kill: each([...EMBEDDED, 'nats', 'hypercore'], CHECKED_START),
}
