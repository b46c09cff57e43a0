// The rules of the write-ahead log in replicas, and of what they gather.

import { inTest, rule } from './world-rule.mjs'

/** @param {string} test @returns {(part: string, name: string, file: string, place: string, without: string) => import('./world-rule.mjs').WorldRule} */
const ruleIn = (test) => (part, name, file, place, without) =>
  inTest(`replication/${test}`, part, rule(name, [file.includes('/') ? file : `replication/${file}`, place, without]))
const wal = ruleIn('replica-wal')
const gathering = ruleIn('gathering')

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const REPLICA_WAL_RULES = [
  // Found by seeds, which shows that whole clusters depend on the WAL when they lose their power.
  rule('replica WAL: replay restores what only the WAL had synced', [
    'log/wal/wal-replay',
    '«file.writeMany(views, writes[first].position)»',
    'undefined',
  ]),
  wal(
    'share one sync',
    'replica WAL: a start removes the files that it has replayed',
    'replication/storage/replica-storage',
    '«replayWal(machine.fs, directory, machine.dateMs(), thread)»',
    'undefined',
  ),
  wal(
    'share one sync',
    'replica WAL: busy replicas share their sync',
    'replication/storage/replica-syncer',
    '«member?.requestSync()» !== true',
    'false',
  ),
  wal(
    'began before its last write',
    'replica WAL: a sync answers only for the writes that it covers',
    'replication/storage/replica-syncer',
    '«offset >= this.#request.offset»',
    'true',
  ),
  wal(
    'sync of a checkpoint has failed',
    'replica WAL: a failed checkpoint fails the replica',
    'replication/storage/replica-log',
    '«this.onFailure(error)»',
    '{}',
  ),
  wal(
    'last records are gone',
    'replica WAL: the mark rises with a checkpoint',
    'replication/storage/replica-syncer',
    '«this.#noteInSegments(written.offset)»',
    'this.inSegments = written.offset',
  ),
  wal(
    'last records are gone',
    'replica WAL: the mark rises when a replica leaves',
    'replication/storage/replica-syncer',
    '«this.#noteInSegments(Math.max(member.offsetSynced, this.synced))»',
    'undefined',
  ),
  wal(
    'last records are gone',
    'replica WAL: the mark rises after a replay',
    'replication/storage/replica-log',
    '«this.next > (acknowledged ?? 0)»',
    'acknowledged === 0 && this.next > 0',
  ),
  wal(
    'has it sealed only after',
    'replica WAL: a segment is sealed only after its own sync',
    'replication/maintenance/maintenance',
    '|| «log.hasUnsyncedRoll»',
    'false',
  ),
  wal(
    'has it sealed only after',
    'replica WAL: a full segment is synced, though the WAL has its records',
    'replication/storage/replica-syncer',
    'offsetEnd > «this.inSegments»',
    'this.synced',
  ),
  wal(
    'has it sealed only after',
    'replica WAL: a segment that is ended by age is synced at once',
    'replication/storage/replica-log',
    'if («this.hasUnsyncedRoll»)',
    'false',
  ),
  wal(
    'failed and was deleted',
    'replica WAL: a replica that has failed lets go of the WAL when it closes',
    'replication/storage/replica-log',
    '«this.#log?.abandon()»',
    'undefined',
  ),
  wal(
    'leave no ticket',
    'replica WAL: a thread that ends removes its files',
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
    'replica WAL: open segments stay within the limit of files',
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
    'take turns',
    'replica WAL: first syncs take turns',
    'replication/storage/replica-storage',
    '«this.#machine.nowMs() < endMs»',
    'true',
  ),
  wal(
    'though their directory is gone',
    'replica WAL: a first mark is durable with its directory',
    'replication/storage/replica-storage',
    '«this.fs.syncDirectory(directory)»',
    'undefined',
  ),
  gathering(
    'do not overwrite',
    "replica WAL: a watermark write covers no other thread's entry",
    'replication/storage/replica-watermark',
    '«this.#isOwn[at / WATERMARK_BYTES] === 0»',
    'false',
  ),
  gathering(
    'before the answers',
    'replica WAL: a watermark is written before the answer',
    'replication/storage/replica-storage',
    '«!this.#watermarks.hasChanges»',
    'true',
  ),
  gathering(
    'no heartbeats',
    'replica WAL: batches replace heartbeats',
    'replicator',
    '«nowMs < place.sentMs + limits.beatMs»',
    'false',
  ),
]
