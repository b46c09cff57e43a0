// What an operator does after a power failure, before anything has opened the log for writing.

import { Walrus } from 'walrus-log'
import { auditJobs } from './loads/queue.js'
import { audit, markShown } from './records.js'

/** @import { Promises, Topic } from './promises.js' */

/**
 * Runs `action` on a read-only log. Returns false if the log refuses, as it must while acknowledged records are only in the write-ahead log.
 *
 * @param {string} directory
 * @param {string} namespace
 * @param {(walrus: Walrus) => Promise<unknown>} action
 */
async function maybeReadOnly(directory, namespace, action) {
  const walrus = await Walrus.open(directory, { namespace, readOnly: true })
  try {
    await action(walrus)
    return true
  } catch (error) {
    if (String(error).includes('only in the write-ahead log')) return false
    throw error
  } finally {
    await walrus.close()
  }
}

/** The topics whose records are marked by their offsets. @param {Walrus} walrus @returns {Promise<Topic[]>} */
export async function plainTopics(walrus) {
  const plain = (await walrus.topics()).filter(({ owner, cleanup }) => !owner && cleanup !== 'compact')
  return Promise.all(plain.map(({ name }) => walrus.topic(name)))
}

/**
 * Marks the last records that a read-only log shows, so that the next writer must keep them. Unless the directory is a node's, which does
 * not know all that was committed, also requires every promised record.
 *
 * @param {Promises} promises
 * @param {string} directory
 */
export const maybeRead = (promises, directory, namespace = 'default') =>
  maybeReadOnly(directory, namespace, async (walrus) => {
    for (const topic of await plainTopics(walrus)) {
      // The loads check trims and order themselves. A dead letter may be stored twice.
      if (topic.name.endsWith('.dead')) continue
      if (namespace === 'default') await audit(promises, topic, { mayBeTrimmed: true, isOrdered: false })
      await markShown(promises, topic)
    }
    if (promises.marked('added', 0).length > 0) await auditJobs(promises, await walrus.queue('queue'))
  })

/** @param {string} directory @param {string} target */
export const maybeBackUp = (directory, target) => maybeReadOnly(directory, 'default', (walrus) => walrus.backup(target))
