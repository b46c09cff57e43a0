// Explores one scenario on one file system, in rounds. A round records the scenario, cuts its journal at several points, and checks the
// disks that each cut could leave. The next round starts from one of those, so its first cuts fall into the recovery.
//
// Images: `base` is where a round starts. `flushed` has the writes that were flushed before the cut, and `crashed` also has random sectors
// of the others. `trial` is the copy of that which is mounted.

import { once } from 'node:events'
import fs from 'node:fs'
import path from 'node:path'
import { copyImage, format, mount, run } from './file-systems.js'
import { applyWrites, chooseCuts, FILE_MARKS } from './journal.js'
import { anyOf, below } from './random.js'
import { record } from './recording.js'
import { spansOf } from './work.js'

/** @typedef {import('./journal.js').Mark} Mark */

/** After this many rounds on one disk, the next starts on a new one, because checks slow down as the log grows. */
const ROUNDS_PER_DISK = 4
const CHECK_MS_MAX = 300_000
/** The shares of the unflushed sectors that survive. */
const SHARES = [0, 0.5, 0.5, 0.9, 1]

export class Exploration {
  rounds = 0
  /** The disks that were checked, those on which readers were told to replay first, and the cuts in each kind of work. */
  counts = { disks: 0, refusals: 0, compaction: 0, compression: 0, checkpoint: 0, trim: 0 }
  /** @type {string[]} */
  faults = []
  #setup
  #keptIn
  /** The marks up to the cut that left `base`. Undefined if the next round needs a new disk. @type {Mark[] | undefined} */
  #inherited
  /** @type {ReturnType<import('./workplace.js').Workplace['start']> | undefined} */
  #checker

  /** @param {import('./recording.js').Setup} setup @param {string} [keptIn] receives the images and marks of each fault */
  constructor(setup, keptIn) {
    this.#setup = setup
    this.#keptIn = keptIn
  }

  /** The work that the scenario requires, and that no cut has hit yet. */
  get missedWork() {
    return (this.#setup.scenario.work ?? []).filter((work) => this.counts[work] === 0)
  }

  /** @param {number} cutCount */
  async runRound(cutCount) {
    const { place, kind, disks } = this.#setup
    const inherited = this.rounds++ % ROUNDS_PER_DISK === 0 ? undefined : this.#inherited
    this.#inherited = undefined
    if (inherited === undefined) for (const disk of disks) format(kind, place.at('base', disk))
    const marks = inherited ?? []
    const { entries, failure } = await record(this.#setup)
    if (failure !== undefined) return this.#noteFault(failure, 'base', marks)
    const spans = spansOf(entries)
    const cuts = chooseCuts(entries, spans, cutCount)
    // Prefer a late cut, which leaves more to recover.
    const heir = cuts[Math.max(below(cuts.length), below(cuts.length))]
    /** @type {import('./journal.js').Write[][]} */
    const unflushed = disks.map(() => [])
    for (const disk of disks) fs.renameSync(place.at('base', disk), place.at('flushed', disk))
    for (const [index, entry] of entries.entries()) {
      if (cuts.includes(index)) {
        const hit = spans.filter(({ from, to }) => from < index && index < to)
        for (const work of new Set(hit.map((span) => span.work))) this.counts[work]++
        await this.#cut(unflushed, marks, index === heir)
      }
      if (entry.type === 'write') unflushed[entry.disk].push(entry)
      else if (entry.type === 'flush') applyWrites(place.at('flushed', entry.disk), unflushed[entry.disk].splice(0))
      else if (!FILE_MARKS.includes(entry.mark[0])) marks.push(entry.mark)
    }
  }

  async close() {
    const checker = this.#checker
    this.#checker = undefined
    checker?.child.kill('SIGKILL')
    await checker?.ended
  }

  /** @param {import('./journal.js').Write[][]} unflushed @param {Mark[]} marks @param {boolean} isHeir */
  async #cut(unflushed, marks, isHeir) {
    const { place, kind, disks } = this.#setup
    for (const disk of disks) {
      copyImage(place.at('flushed', disk), place.at('crashed', disk))
      applyWrites(place.at('crashed', disk), unflushed[disk], anyOf(SHARES), anyOf(kind.sectorBytes))
    }
    const fault = await this.#check(marks)
    this.counts.disks++
    if (fault !== undefined) this.#noteFault(fault, 'crashed', marks)
    else if (isHeir) {
      this.#inherited = [...marks]
      for (const disk of disks) fs.renameSync(place.at('crashed', disk), place.at('base', disk))
    }
  }

  /** Returns what is wrong with the images `crashed`, if anything. @param {Mark[]} marks */
  async #check(marks) {
    const { place, kind, disks } = this.#setup
    const mounted = []
    try {
      for (const disk of disks) {
        copyImage(place.at('crashed', disk), place.at('trial', disk))
        mount(kind, place.at('trial', disk), place.at('mount', disk))
        mounted.push(place.at('mount', disk))
      }
      return await this.#askChecker(marks)
    } catch (error) {
      return `the disk could not be checked: ${error}`
    } finally {
      if (mounted.length > 0) run('umount', ...mounted)
    }
  }

  /** One process checks all disks until it finds a fault, because starting it costs more than a check. @param {Mark[]} marks */
  async #askChecker(marks) {
    const { place, scenario } = this.#setup
    this.#checker ??= place.start({ role: 'check', scenario, seat: 0, durability: 'disk' })
    const checker = this.#checker
    const timer = setTimeout(() => checker.child.kill('SIGKILL'), CHECK_MS_MAX)
    checker.output = ''
    checker.child.send(marks)
    const [verdict] = await Promise.race([once(checker.child, 'message'), checker.ended.then(() => [])])
    clearTimeout(timer)
    if (verdict === undefined) {
      await this.close()
      return checker.output.replace(/^intact .*\n/gm, '').trim() || 'the check did not end'
    }
    if (verdict.isRefused) this.counts.refusals++
    return undefined
  }

  /** @param {string} reason @param {string} image @param {Mark[]} marks */
  #noteFault(reason, image, marks) {
    const { place, disks } = this.#setup
    if (this.#keptIn === undefined) return void this.faults.push(reason)
    const folder = path.join(this.#keptIn, String(this.faults.length))
    fs.mkdirSync(folder, { recursive: true })
    for (const disk of disks) copyImage(place.at(image, disk), path.join(folder, `disk${disk}`))
    fs.writeFileSync(path.join(folder, 'marks.json'), JSON.stringify(marks))
    this.faults.push(`${reason}\nThe disks and marks are in ${folder}`)
  }
}
