// The rules of the write-ahead log in the engine.

import { inTest, rule } from './world-rule.mjs'

/** @param {string} name @param {string} test @param {...import('./world-rule.mjs').Place} places */
const scripted = (name, test, ...places) => inTest('@core/log/wal', test, rule(`core WAL: ${name}`, ...places))

/** @param {string} name @param {...import('./world-rule.mjs').Place} places */
const simulated = (name, ...places) =>
  inTest('@core/simulation/wal', 'keep every promise', rule(`core WAL: ${name}`, ...places))

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const WAL_RULES = [
  // Tickets.
  scripted('a partition has a ticket before its first entry', 'with one sync', [
    'log/wal/wal',
    '«writeTicket(this.#options.fs, member.directory, member.ticket)»',
    '0',
  ]),
  simulated('a ticket is listed before it is written', [
    'log/wal/wal',
    "member.phase = 'listing';\n        «this.#holders.add(member)»",
    '(this.#holders.add(member), writeTicket(this.#options.fs, member.directory, member.ticket))',
  ]),
  scripted('a ticket leaves both slots', 'when it is idle', [
    'log/state-file',
    'update.secondAt);\n        «file.sync()»',
    '0',
  ]),
  scripted('an update of the state keeps the ticket', 'through a trim and a fence', [
    'log/state-file',
    '{ ...STATE_NONE, ...placed, ...«change» }',
    '{ ...change, ticket: 0 }',
  ]),
  scripted('tickets take turns', 'only a few tickets', ['log/wal/wal', '«++steps < TURN_STEPS_MAX»', 'true']),
  scripted('a partition syncs before it leaves', 'full segments too', [
    'log/wal/wal',
    '«member.offsetSynced >= member.offsetCopied»',
    'true',
  ]),
  scripted('a partition that leaves syncs its full segments', 'full segments too', [
    'log/partition-log',
    '«offset < this.openBaseOffset»',
    'false',
  ]),
  scripted('a sync after a failed one proves nothing', 'does not trust a sync', [
    'log/partition-log',
    '«this.#syncsInDoubt > 0»',
    'false',
  ]),
  // What goes into the WAL.
  scripted('only partitions that wait together enter', 'keep waiting together', [
    'log/wal/wal-admission',
    '«last?.owner?.isWaiting() && beforeLast?.owner?.isWaiting()»',
    'last && beforeLast',
  ]),
  scripted('idle partitions leave', 'when it is idle', [
    'log/wal/wal-admission',
    '«nowMs - demand.sharedMs >= IDLE_MS»',
    'false',
  ]),
  scripted('large writes bypass it', 'leaves a large write', [
    'log/wal/wal-member',
    '&& «length <= WAL_WRITE_BYTES_MAX» &&',
    'true',
  ]),
  scripted('no entry vouches for bytes after a hole', 'leaves a large write', [
    'log/wal/wal-member',
    '«this.offsetSynced >= this.#offsetBypassed»',
    'true',
  ]),
  scripted('a round covers no write that bypassed it', 'after the request', [
    'log/wal/wal',
    'point: «member.isCovered»',
    'true',
  ]),
  scripted("a segment's first sync is a real one", 'first write to a real sync', [
    'log/wal/wal-member',
    '«position > SEGMENT_HEADER_BYTES»',
    'true',
  ]),
  simulated('a file has a durable name', ['log/wal/wal-appender', '«this.#fs.syncDirectory(folder)»', '0']),
  // Failures and checkpoints.
  scripted(
    'a failed frame acknowledges nothing',
    'refuses no record when it fails: sync error',
    ['log/wal/wal', '«error === undefined» && point', 'true'],
    ['log/wal/wal', '«this.#fail(error)»', '0'],
  ),
  simulated('a failed frame ends its file', ['log/wal/wal', '«this.#fail(error)»', '0']),
  scripted('a checkpoint waits for the segments', 'through a checkpoint', [
    'log/wal/wal-member',
    '«this.offsetSynced < needed»',
    'false',
  ]),
  scripted('a new file lists the tickets that stay', 'through a checkpoint', [
    'log/wal/wal',
    'else\n                «this.#list(member)»',
    '0',
  ]),
  scripted('a file stays until the next one lists its tickets', 'its list of tickets', [
    'log/wal/wal',
    '|| «this.#isRelisting» ||',
    'false',
  ]),
  scripted('a file stays while a failed partition needs it', 'keeps its file until then', [
    'log/wal/wal',
    '«loadTicket(fs, member.directory)?.ticket === member.ticket»',
    'false',
  ]),
  scripted('there are two files at most', 'keeps two files', [
    'log/wal/wal',
    'this.#files.hasCurrent && «!this.#files.hasRetired»',
    'true',
  ]),
  scripted('a truncation settles the ticket first', 'keeps its file until then', [
    'log/cut-partition',
    "«settleTicket(fs, directory, 'strict')»",
    '0',
  ]),
  scripted('a new beginning ends the ticket', 'even if the WAL is lost', [
    'log/begin-partition',
    "«settleTicket(fs, directory, 'tail')»",
    '0',
  ]),
  scripted('putting files aside ends the ticket', 'even if the WAL is lost', [
    'log/recovery/put-aside',
    '«clearTicket(fs, directory)»',
    '0',
  ]),
  // Replay.
  scripted('replay syncs before it clears a ticket', 'before any of its calls', [
    'log/wal/wal-replay',
    '«file.sync()»',
    '0',
  ]),
  scripted('files stay if a replay fails', 'for which it has failed', [
    'log/wal/wal-replay',
    '«replay.failures.length > failuresBefore»',
    'false',
  ]),
  scripted('an open settles the ticket', 'for which it has failed', [
    'log/recovery/partition-recovery',
    '«settleTicket(options.fs, options.directory, options.mode)»',
    '0',
  ]),
  scripted(
    'replay skips entries of other tickets',
    'nothing that was truncated',
    ['log/wal/wal-replay', '«contents.writes.get(ticket)»', '[...contents.writes.values()].flat()'],
    ['log/wal/wal-folder', '«entry.ticket !== ticket»', 'false'],
  ),
  scripted('replay skips another segment', 'another segment of the same name', [
    'log/wal/wal-replay',
    '«write.segmentId === segmentId»',
    'true',
  ]),
  scripted('replay skips a sealed segment', 'a segment that is sealed', [
    'log/wal/wal-replay',
    '«fs.exists(path.join(directory, indexFileName(base)))»',
    'false',
  ]),
  scripted('replay skips a compacted segment', 'that was compacted', [
    'log/wal/wal-replay',
    '«write.generation === generation»',
    'true',
  ]),
  scripted('a ticket that outlives replay is damage', 'is acknowledged damage', [
    'log/wal/wal-replay',
    '«writes.has(ticket)»',
    'true',
  ]),
  scripted('a damaged frame before an intact one is damage', 'is acknowledged damage', [
    'format/wal-file',
    '«at > end»',
    'false',
  ]),
  // Without a writer.
  scripted('a reader compares WAL and segments', 'refuses segments that lack', [
    'log/readable-end',
    '«walCheck.require(directory, skip)»',
    '0',
  ]),
  scripted('a repair replays', 'refuses segments that lack', [
    'verify/verify-log',
    '«replayWal(fs, directory, options.nowMs)»',
    '0',
  ]),
]
