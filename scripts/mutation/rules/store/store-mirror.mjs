// Mutation rules for mirroring a log to an object store.

import { foundIn } from '../world-rule.mjs'

const inCuts = foundIn('@store/mirror/cuts', 'mirror: ')
const inRounds = foundIn('@store/mirror/rounds', 'mirror: ')

/** @type {import('../world-rule.mjs').WorldRule[]} */
export const STORE_MIRROR_RULES = [
  inCuts('includes the cause of each effect', 'end offsets are read until two passes agree', [
    'mirror/cutter',
    '«movedCount === 0»',
    'true',
  ]),
  inCuts('includes a cause in a topic that is opened', 'a cut restarts if a topic was opened', [
    'mirror/cutter',
    'if («this.takeNotices()»)',
    'false',
  ]),
  inCuts('excludes a compaction that depends on later records', 'a compaction must be seen before the cut', [
    'mirror/mirrored-partition',
    'if («segment.generation !== known?.generation»)',
    'false',
  ]),
  inCuts('a deleted value without its tombstone', 'a rewritten segment triggers inspection of earlier segments', [
    'mirror/mirrored-partition',
    'isAll ||= «segment.generation !== known?.generation»',
    'false',
  ]),
  inCuts('written but not acknowledged', 'a segment is sealed only if the cut includes all of it', [
    'mirror/mirrored-partition',
    '«segment = { ...segment, seal: undefined }»',
    'undefined',
  ]),
  inCuts('after the writer removes segments', 'segments after the cut are forgotten', [
    'mirror/mirrored-partition',
    '«(this.#baseLast ?? -1) <= baseOffset»',
    'true',
  ]),
  inCuts('leaves no hole in the bucket', 'a missing segment holds back its topic', [
    'mirror/mirrored-partition',
    'if («base > covered»)',
    'false',
  ]),
  inCuts('a trim past the last full segment', 'a trim ends damage in a segment that stays on the disk', [
    'mirror/cutter',
    '«partition.noteDamage()»',
    'undefined',
  ]),
  inCuts('replaces a topic that was deleted and recreated', 'a topic is identified by its creation time', [
    'mirror/mirrored-topic',
    '«this.#storedIdentity()?.createdMs === this.createdMs»',
    'true',
  ]),
  inCuts('damaged batches are not', 'batches are verified before upload', [
    'mirror/batch-verifier',
    "«check !== 'sound' || !isInPlace»",
    'false',
  ]),
  inCuts('does not corrupt stored bytes', 'bytes that are uploaded again are compared', [
    'mirror/segment-upload',
    '«differsAt !== undefined»',
    'false',
  ]),
  inCuts('does not corrupt stored bytes', 'a tail is uploaded again from disk only if it is intact', [
    'mirror/stored-files',
    '«isRead && findDifference(open, file, position, into) === undefined»',
    'isRead',
  ]),
  inCuts('does not cause sealed', 'a segment that is missing on disk stays in the bucket', [
    'mirror/mirrored-partition',
    '«this.#isMissingOnDisk(base, ends)»',
    'false',
  ]),
  inCuts('not cause the stored', 'only recovery truncates a partition', [
    'mirror/mirrored-partition',
    '«end.offset < stored.next»',
    'false',
  ]),
  inCuts('mirrored if it truncates', 'a stored file is extended only if its tail matches the local file', [
    'mirror/segment-upload',
    '«hasSameIndex || endsAlike(stored)»',
    'true',
  ]),
  inCuts('mirrored if it removes', 'a stub needs the same index in the bucket', [
    'mirror/stored-files',
    '«hasHead(open, index)»',
    'true',
  ]),
  inRounds('arrived during the previous round', 'stored() waits for a later cut', [
    'mirror/mirror',
    'resolve, reject } of «this.#waiting.splice(0, count)»',
    'this.#waiting.splice(0)',
  ]),
  inRounds('shows up as lag', 'an outage closes the pinned files', [
    'mirror/cutter',
    '«this.#log.uploads.files.unpinAll()»',
    'undefined',
  ]),
  inRounds('is uploaded once, with few open files', 'a cut pins a bounded number of files', [
    'mirror/cut-files',
    '«this.#pinned.size < PINNED_FILES_MAX»',
    'true',
  ]),
  inRounds('still uploaded if compaction', 'rewrites pause for cuts that keep failing', [
    'mirror/mirror',
    '«this.#outdatedCount >= OUTDATED_CUTS_TO_PAUSE»',
    'false',
  ]),
  inRounds('affects uploads is not', 'an outage ends only when the failed request succeeds', [
    '@store/protocol/session',
    '«this.#retryingCount === 0»',
    'true',
  ]),
  inCuts('blocks only the affected topic', "an entity type's topics stay in one cut", [
    'mirror/damaged-topics',
    '«typeOf(damaged) === typeOf(topic)»',
    'damaged === topic',
  ]),
  inRounds('a fenced mirror stops the log', 'a fenced log refuses appends', [
    'mirror/mirror',
    '«this.#options.link.fence()»',
    'undefined',
  ]),
]
