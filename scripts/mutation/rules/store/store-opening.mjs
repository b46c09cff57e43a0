// Mutation rules for opening a log in a bucket.

import { foundIn } from '../world-rule.mjs'

const inTable = foundIn('@store/simulation/opening-table', 'opening: ')
const inCrashes = foundIn('@store/simulation/opening-crashes', 'opening: ')
const inFollowing = foundIn('@store/simulation/following', 'opening: ')
const inSnapshots = foundIn('@store/simulation/disk-snapshots', 'opening: ')
const TAKE_OVER = '@store/opening/take-over'
const DECISION = '@store/opening/decision'
const CATCH_UP = '@store/opening/catch-up'
const DOWNLOADS = '@store/opening/downloads'
const STUBS = '@store/opening/stub-directory'

/** @type {import('../world-rule.mjs').WorldRule[]} */
export const STORE_OPENING_RULES = [
  inTable('directory: a former host; prefix: this log', 'a former host moves its directory aside', [
    DECISION,
    "'later fence': «'replace'»",
    "'resume'",
  ]),
  inTable('directory: this log; prefix: another log', 'a prefix of another log is refused', [
    DECISION,
    "return «'another log'»",
    "'later fence'",
  ]),
  inTable('directory: empty; prefix: foreign', 'foreign objects are refused', [
    TAKE_OVER,
    '«objects.find(isForeign)»',
    'undefined',
  ]),
  inTable('whose conditional writes are', 'a new log checks its store', [
    TAKE_OVER,
    "«action === 'create' || hasMoved»",
    'false',
  ]),
  inTable('locks out other hosts', 'a copy of a directory waits for the lease', [
    TAKE_OVER,
    '«ownerHost === host»',
    'true',
  ]),
  inTable('response was lost', 'a directory is marked stale before its fence is written', [
    DECISION,
    '«!note?.isStale»',
    'true',
  ]),
  inTable('response was lost', 'an unconfirmed fence is recognized', [
    DECISION,
    '«tenure.owner === note?.ownerNext»',
    'false',
  ]),
  inTable('after one lease period', 'a new host waits out the lease of an unresponsive host', [
    TAKE_OVER,
    '«commit !== commitFirst»',
    'true',
  ]),
  inCrashes('lost in a power failure', 'lost tails are downloaded before recovery', [
    CATCH_UP,
    '«this.#tails.push(comparison)»',
    'undefined',
  ]),
  inCrashes('aside if its records', 'a conflicting history is not overwritten', [
    DOWNLOADS,
    '«tail?.wholeBytes ?? 0»',
    '0',
  ]),
  inCrashes(
    'at any step (starting from: an empty directory, with a power',
    'a download is synced before it is renamed',
    [DOWNLOADS, '«file.sync()»', 'undefined'],
  ),
  inCrashes('at any step (starting from: an empty directory, with a power', 'torn stubs are written again', [
    '@store/opening/compare-segment',
    "if (own === undefined || stored === undefined)\n        return «'lost'»",
    "'same'",
  ]),
  inCrashes('when it is slow', 'a download follows extents that move', [DOWNLOADS, '«current(file) === file»', 'true']),
  inCrashes('only for settled segments', 'compacted topics are downloaded', [CATCH_UP, '«!topic.staysLocal»', 'true']),
  inCrashes('does not delete topics created', 'a topic that the directory never had is not deleted', [
    CATCH_UP,
    '«!names.has(deletionMark(name, createdMs))»',
    'false',
  ]),
  inCrashes('earlier copy', 'producer epochs never decrease', [CATCH_UP, '«isBehind(fs, folder, registry)»', 'false']),
  inSnapshots('does not undo', 'an earlier copy of the disk is moved aside', [
    TAKE_OVER,
    "'resume' && «isCurrent»",
    'true',
  ]),
  inSnapshots('full disk', 'a full disk does not block commits', [
    '@store/mirror/mirror',
    '«isDiskFull(error)»',
    'false',
  ]),
  inFollowing('shows a consistent cut', 'a trim becomes visible only after the watermarks are written', [
    STUBS,
    '«this.#writeWatermarks(topics)»',
    '(pairs.map(([local, stored]) => this.#writeBegin(local, stored.range)), this.#writeWatermarks(topics))',
  ]),
  inFollowing('does not share', 'a refresh does not share a request already in flight', [
    '@store/opening/following',
    '«this.#next = undefined»',
    'this.#next.finally(() => { this.#next = undefined })',
  ]),
]
