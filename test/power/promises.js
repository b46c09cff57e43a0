// What the log has promised to one application. While it runs, each promise becomes a mark in the disk's journal. During a check, the
// marks up to the cut are compared with what the log contains.

import assert from 'node:assert'
import { below, oneIn } from './random.js'

/**
 * @typedef {import('./journal.js').Mark} Mark
 * @typedef {{ id: string, pad?: string }} Value `id` is `<writer>.<number>`, and a writer's numbers rise
 * @typedef {import('walrus-log').Walrus} Walrus
 * @typedef {import('walrus-log').Topic<Value>} Topic
 */

/** Tells a topic from an earlier one of the same name. @param {Topic} topic */
export const keyOf = (topic) => `${topic.name}@${topic.config.createdAt}`

export class Promises {
  #write
  /** Tells this application's writers from those of all others. */
  #name = below(2 ** 40).toString(36)
  /** @type {Map<string, number>} */
  #counts = new Map()

  /** @param {Mark[]} marks @param {(mark: Mark) => void} [write] takes new marks, which are otherwise added to `marks` */
  constructor(marks, write = (mark) => marks.push(mark)) {
    this.marks = marks
    this.#write = write
  }

  /** @param {Mark} mark */
  mark(...mark) {
    this.#write(mark)
  }

  /** The remaining fields of the marks of this kind and subject. @param {string} kind @param {string | number} subject */
  marked(kind, subject) {
    return this.marks.filter((mark) => mark[0] === kind && mark[1] === subject).map((mark) => mark.slice(2))
  }

  /** @param {string} kind @param {string | number} subject */
  highest(kind, subject) {
    return this.marked(kind, subject).reduce((most, [number]) => Math.max(most, Number(number)), 0)
  }

  /** The writer's next value. A few are larger than a page. @param {string} writer @returns {Value} */
  nextValue(writer) {
    const count = (this.#counts.get(writer) ?? 0) + 1
    this.#counts.set(writer, count)
    return { id: `${this.#name}${writer}.${count}`, pad: 'x'.repeat(below(oneIn(30) ? 30_000 : 900)) }
  }

  /** @param {Topic} topic @param {{ partition: number, offset: number }} place @param {string} id */
  markRecord(topic, { partition, offset }, id) {
    this.mark('record', keyOf(topic), partition, offset, id)
  }

  /** Changes a setting that only one caller changes. @param {string} key @param {string | null} to @param {() => Promise<unknown>} act */
  async change(key, to, act) {
    this.mark('trying', key, to)
    await act()
    this.mark('set', key, to)
  }

  /** A setting must have the last value that was confirmed, or one that was tried since. @param {string} key @param {string | null} found */
  requireSetting(key, found) {
    const own = this.marks.filter(([kind, subject]) => subject === key && (kind === 'trying' || kind === 'set'))
    const confirmed = own.findLastIndex(([kind]) => kind === 'set')
    const allowed = own.slice(Math.max(confirmed, 0)).map((mark) => mark[2])
    if (confirmed === -1) allowed.push(null)
    assert(allowed.includes(found), `${key} is ${found}, which is not among ${JSON.stringify(allowed)}`)
  }
}
