// Mutation rules for the replicas' write-ahead log, and for their batching of watermarks and heartbeats.

import { inTest, rule } from './world-rule.mjs'

/** @param {string} test @returns {(part: string, name: string, file: string, place: string, instead: string) => import('./world-rule.mjs').WorldRule} */
const ruleIn = (test) => (part, name, file, place, instead) =>
  inTest(`replication/${test}`, part, rule(name, [file.includes('/') ? file : `replication/${file}`, place, instead]))
const wal = ruleIn('replica-wal')
const gathering = ruleIn('gathering')

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const REPLICA_WAL_RULES = [
  // This rule names no test: the simulation finds it, which shows that a cluster relies on the WAL after a power failure.
  rule('replica WAL: replay restores records that were synced only in the WAL', [
    'log/wal/wal-replay',
    '«file.writeMany(views, writes[first].position)»',
    'undefined',
  ]),
  wal(
    'share one sync',
    'replica WAL: startup removes the files that it has replayed',
    'replication/storage/replica-storage',
    '«replayWal(machine.fs, directory, machine.dateMs(), thread)»',
    'undefined',
  ),
  wal(
    'share one sync',
    'replica WAL: busy replicas share one sync',
    'replication/storage/replica-syncer',
    '«member?.requestSync()» !== true',
    'false',
  ),
  wal(
    'not treat its last',
    'replica WAL: a sync acknowledges only the writes that it covers',
    'replication/storage/replica-syncer',
    '«offset >= this.#request.offset»',
    'true',
  ),
  wal(
    "a checkpoint's sync fails",
    'replica WAL: a failed checkpoint fails the replica',
    'replication/storage/replica-log',
    '«this.onFailure(error)»',
    '{}',
  ),
  wal(
    'last records are missing',
    'replica WAL: a checkpoint advances the mark',
    'replication/storage/replica-syncer',
    '«this.#noteInSegments(written.offset)»',
    'this.inSegments = written.offset',
  ),
  wal(
    'last records are missing',
    'replica WAL: leaving the WAL advances the mark',
    'replication/storage/replica-syncer',
    '«this.#noteInSegments(Math.max(member.offsetSynced, this.synced))»',
    'undefined',
  ),
  wal(
    'last records are missing',
    'replica WAL: a replay advances the mark',
    'replication/storage/replica-log',
    '«this.next > (acknowledged ?? 0)»',
    'acknowledged === 0 && this.next > 0',
  ),
  wal(
    'syncs a rolled segment',
    'replica WAL: a segment is sealed only after its own sync',
    'replication/maintenance/maintenance',
    '|| «log.hasUnsyncedRoll»',
    'false',
  ),
  wal(
    'syncs a rolled segment',
    'replica WAL: a full segment is synced even if the WAL has its records',
    'replication/storage/replica-syncer',
    'offsetEnd > «this.inSegments»',
    'this.synced',
  ),
  wal(
    'syncs a rolled segment',
    'replica WAL: a segment rolled by age is synced at once',
    'replication/storage/replica-log',
    'if («this.hasUnsyncedRoll»)',
    'false',
  ),
  wal(
    'failed and been deleted',
    'replica WAL: a failed replica releases the WAL when it closes',
    'replication/storage/replica-log',
    '«this.#log?.abandon()»',
    'undefined',
  ),
  wal(
    'leave no ticket',
    'replica WAL: a thread removes its files when it stops',
    'replication/storage/replica-storage',
    '«this.wal.close()»',
    'undefined',
  ),
  wal(
    'keep their segments open',
    'replica WAL: a segment stays open until its checkpoint',
    'replication/storage/replica-storage',
    "«file.endsWith('.log')»",
    'false',
  ),
  wal(
    'keep their segments open',
    'replica WAL: open segments stay within the open file limit',
    'replication/storage/replica-storage',
    '«this.wal.tickets < this.#ticketsMax»',
    'true',
  ),
  wal(
    'trimmed on a stopped node',
    'replica WAL: a trim on a stopped node replays first',
    'node/trim-stopped',
    "«settleTicket(fs, directory, 'strict')»",
    'undefined',
  ),
  wal(
    'stagger their first syncs',
    'replica WAL: first syncs are staggered',
    'replication/storage/replica-storage',
    '«this.#machine.nowMs() < endMs»',
    'true',
  ),
  wal(
    'detect a missing directory',
    'replica WAL: the directory of a first mark is synced',
    'replication/storage/replica-storage',
    '«this.fs.syncDirectory(directory)»',
    'undefined',
  ),
  gathering(
    'do not overwrite',
    "replica WAL: a watermark write does not overwrite another thread's entry",
    'replication/storage/replica-watermark',
    '«this.#isOwn[at / WATERMARK_BYTES] === 0»',
    'false',
  ),
  gathering(
    'written before the replies',
    'replica WAL: a watermark is written before the reply',
    'replication/storage/replica-storage',
    '«!this.#watermarks.hasChanges»',
    'true',
  ),
]
