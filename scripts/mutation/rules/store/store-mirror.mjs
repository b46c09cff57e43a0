// The rules of mirroring a log to an object store.

import { foundIn } from '../world-rule.mjs'

const inCuts = foundIn('@store/mirror/cuts', 'mirror: ')
const inRounds = foundIn('@store/mirror/rounds', 'mirror: ')

/** @type {import('../world-rule.mjs').WorldRule[]} */
export const STORE_MIRROR_RULES = [
  inCuts('has the cause of each effect', 'the ends are read until two passes agree', [
    'mirror/steady-points',
    '«movedCount === 0»',
    'true',
  ]),
  inCuts('has a cause in a topic that is opened', 'a cut begins again if a topic was opened', [
    'mirror/cutter',
    'if («this.takeNotices()»)',
    'false',
  ]),
  inCuts('has no compaction that rests on later records', 'a compaction must be seen before the cut', [
    'mirror/mirrored-partition',
    'if («segment.generation !== known?.generation»)',
    'false',
  ]),
  inCuts('never has a deleted value without its tombstone', 'a rewritten segment has the earlier ones inspected', [
    'mirror/mirrored-partition',
    'isAll ||= «segment.generation !== known?.generation»',
    'false',
  ]),
  inCuts('has nothing that is only written', 'a segment is sealed only if the cut has all of it', [
    'mirror/mirrored-partition',
    '«segment = { ...segment, seal: undefined }»',
    'undefined',
  ]),
  inCuts('follows a writer that has removed segments', 'segments after the cut are forgotten', [
    'mirror/mirrored-partition',
    '«(this.#baseLast ?? -1) <= baseOffset»',
    'true',
  ]),
  inCuts('replaces a topic that was created again', 'a topic is known by its time of creation', [
    'mirror/mirrored-topic',
    '«this.#storedIdentity()?.createdMs === this.createdMs»',
    'true',
  ]),
  inCuts('is reported, and its batches are not uploaded', 'batches are verified before they leave', [
    'mirror/batch-verifier',
    "«check !== 'sound' || !isInPlace»",
    'false',
  ]),
  inCuts('does not replace good bytes', 'bytes that are uploaded again are compared', [
    'mirror/segment-upload',
    '«differsAt !== undefined»',
    'false',
  ]),
  inCuts('does not replace good bytes', 'a tail moves from the disk only if it is intact', [
    'mirror/stored-files',
    '«isRead && findDifference(open, file, position, into) === undefined»',
    'isRead',
  ]),
  inCuts('takes no sealed segment from the bucket', 'a segment that the disk has lost stays in the bucket', [
    'mirror/mirrored-partition',
    '«this.#isMissingOnDisk(base, ends)»',
    'false',
  ]),
  inCuts('does not shorten a partition', 'only recovery shortens a partition', [
    'mirror/mirrored-partition',
    '«end.offset < stored.next»',
    'false',
  ]),
  inCuts('that truncates a segment reaches the bucket', 'a file is continued only if it ends as the stored one', [
    'mirror/segment-upload',
    '«hasSameIndex || endsAlike(stored)»',
    'true',
  ]),
  inCuts('that removes segments reaches the bucket', 'a stub needs the same index in the bucket', [
    'mirror/stored-files',
    '«hasHead(open, index)»',
    'true',
  ]),
  inRounds('is shared by all that come during the one before', 'stored() waits for a later cut', [
    'mirror/mirror',
    'resolve, reject } of «this.#waiting.splice(0, count)»',
    'this.#waiting.splice(0)',
  ]),
  inRounds('is told once, shows as lag', 'an outage closes the pinned files', [
    'mirror/cutter',
    '«this.#log.uploads.files.unpinAll()»',
    'undefined',
  ]),
  inRounds('is uploaded once, with few open files', 'a cut pins a bounded number of files', [
    'mirror/cut-files',
    '«this.#pinned.size < PINNED_FILES_MAX»',
    'true',
  ]),
  inRounds('is not starved by compaction', 'rewrites pause for cuts that keep failing', [
    'mirror/mirror',
    '«this.#outdatedCount >= OUTDATED_CUTS_TO_PAUSE»',
    'false',
  ]),
  inRounds('is not over because idle commits succeed', 'recovery needs the failed request', [
    '@store/protocol/session',
    '«this.#retryingCount === 0»',
    'true',
  ]),
  inCuts('holds back only its topic', "an entity type's topics stay in one cut", [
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
