// Administration of the running bank: adding partitions and resetting groups.

/** @typedef {import('./bank.js').Teller} Teller */
/** @typedef {import('walrus-log').Topic<any>} Topic */

/** The maximum number of partitions added to a topic. */
const ADDED_MAX = 2

/** @param {unknown} error */
const codeOf = (error) => /** @type {{ code?: string }} */ (error)?.code

/** @param {Teller} teller @param {Topic} topic @param {number} initial the topic's original partition count */
export async function addPartition(teller, topic, initial) {
  const partitions = Math.min(topic.config.partitions + 1, initial + ADDED_MAX)
  await teller.attempt(async () => {
    await topic.alter({ partitions }).catch((error) => {
      // Ignore the error that means another application has already added more partitions. The oracle verifies the count.
      if (codeOf(error) !== 'INVALID_ARGUMENT') throw error
    })
    teller.acknowledge({ type: 'partitions', topic: topic.name, count: partitions })
  })
}

/**
 * Returns undefined if the reset is refused because the group has members, or has no cursors yet.
 *
 * @param {Topic} topic @param {Parameters<Topic['resetGroup']>} args
 */
export async function tryReset(topic, ...args) {
  try {
    return await topic.resetGroup(...args)
  } catch (error) {
    if (codeOf(error) !== 'GROUP_ACTIVE' && codeOf(error) !== 'UNKNOWN_GROUP') throw error
    return undefined
  }
}

/** Reads a topic in its own group, rewinds partition 0, and checks that the next consumer resumes at exactly that offset. */
export class Review {
  #teller
  #topic
  #group
  /** The offsets at which the group may resume. Unanswered resets add alternatives. If empty, any offset is valid. @type {number[]} */
  #expected = []
  /** Target offsets of unanswered resets, which may still take effect. @type {number[]} */
  #inDoubt = []
  /** The last few offsets read. @type {number[]} */
  #read = []

  /** @param {Teller} teller @param {Topic} topic @param {string} group */
  constructor(teller, topic, group) {
    this.#teller = teller
    this.#topic = topic
    this.#group = group
  }

  async run() {
    await this.#teller.attempt(async () => {
      await this.#readToEnd()
      if (this.#read.length === 0 || this.#expected.length > 0) return
      await this.#rewind()
      await this.#readToEnd()
    })
  }

  async #rewind() {
    const offset = this.#read[this.#teller.below(this.#read.length)]
    this.#inDoubt.push(offset)
    const reset = await tryReset(this.#topic, this.#group, { to: { 0: offset } })
    this.#inDoubt.pop()
    if (reset === undefined) return
    this.#expected = [offset, ...this.#inDoubt]
    this.#teller.acknowledge({ type: 'reset' })
  }

  async #readToEnd() {
    const consumer = this.#topic.consumer(this.#group, { follow: false, checkpoint: { every: 16 } })
    await consumer.each(({ partition, offset }) => partition === 0 && this.#see(offset), { order: 'partition' })
    if (this.#expected.length === 0) return
    // An earlier consumer that failed to leave the group may still own the partition.
    const plan = await this.#topic.resetGroup(this.#group, { to: 'start', partition: 0, dryRun: true })
    this.#check(plan.partitions[0].from ?? -1)
  }

  /** @param {number} offset */
  #see(offset) {
    if (this.#expected.length > 0) this.#check(offset)
    this.#expected = []
    this.#read = [...this.#read.slice(-2), offset]
  }

  /** @param {number} offset */
  #check(offset) {
    if (this.#expected.includes(offset)) return
    this.#teller.fail(new Error(`${this.#group} was reset to ${this.#expected[0]}, and continues at ${offset}`))
  }
}
