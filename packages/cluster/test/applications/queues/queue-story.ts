import { below } from '../../../../core/test/support/random.js'
import { chosen, fill, moveReplicas, OUTAGES, oneOf } from '../../world/events.js'
import { World, type WorldNode } from '../../world/world.js'
import { adoptBackup, Backups } from '../backups.js'
import { type BankEvent, chooseEvents, Faults } from '../bank-events.js'
import { withProcesses } from '../simulated-process.js'
import { FINISH_MS, JobApplications } from './job-applications.js'
import { type Add, JobBook } from './job-book.js'
import { QUEUE } from './scene.js'

/** The cluster sizes to choose from. */
const SIZES = [1, 3, 3, 3, 4]
/** The faults that may silence the worker of their application. After any other fault, it must keep its jobs. */
const SILENCING = /^application (is frozen|is cut off|gets no answers)/
/** These may silence any worker, because they also affect the connections of clients. */
const SILENCING_ALL = /lose messages|cannot be dialled/

/** Runs a queue while applications and nodes fail, and checks the rules of `job-book.ts`. */
export class QueueStory {
  readonly world: World
  readonly counts = new Map<string, number>()
  /** If set, the leader's disk is full until it has refused an add, and the random faults follow. */
  startsWithFullDisk = false

  constructor(seed: number, trace?: (line: string) => void) {
    this.world = new World(seed, trace)
    const { random, ways, net } = this.world
    ways.threads = oneOf(random, [3, 1])
    ways.syncMsMax = oneOf(random, [1, 10, 100])
    // This also makes the service write checkpoints, and trim.
    ways.entriesMax = oneOf(random, [20, 20, 20, 100_000])
    net.delayMsMax = oneOf(random, [1, 5, 10])
  }

  #count(what: string, count = 1): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + count)
  }

  run(): Promise<void> {
    return withProcesses(async () => {
      const { world } = this
      const { random } = world
      const size = oneOf(random, SIZES)
      const options = {
        timeoutMs: oneOf(random, [2000, 8000, 30_000]),
        parallel: oneOf(random, [2, 10]),
        concurrency: oneOf(random, [4, Number.POSITIVE_INFINITY]),
        pauseMsMax: oneOf(random, [500, 2000]),
      }
      world.say(`${size} nodes, with ${JSON.stringify(world.ways)} and ${JSON.stringify(options)}`)
      await world.grow(size)
      const book = new JobBook(options.concurrency)
      const applications = new JobApplications(world, options, book)
      const backups = new Backups<Add>(applications)
      for (const seat of [0, 1]) applications.start(seat)
      if (random() < 0.9) await world.until('jobs run', () => book.runs.length > 2)
      if (this.startsWithFullDisk) await this.#refuseAdd(book)
      await this.#disturb(applications, backups)
      await world.until('the backup has ended', () => !backups.isRunning, FINISH_MS)
      const { jobs, isTrimmed } = await applications.finish()
      book.requireFinished(jobs)
      this.#count('(jobs)', jobs.length)
      this.#count('(refused adds)', book.adds.filter(({ isRefused }) => isRefused).length)
      this.#count('(trimmed queues)', Number(isTrimmed))
      if (backups.acknowledged === undefined) return

      world.say('THE BACKUP IS ADOPTED')
      const successor = world.successor()
      await adoptBackup(successor, backups.disk)
      const adopted = new JobApplications(successor, options, new JobBook(options.concurrency))
      book.requireFinished((await adopted.finish()).jobs, backups.acknowledged)
      this.#count('(backups adopted)')
    })
  }

  #leader(): WorldNode | undefined {
    const lease = this.world.serving[0]?.node?.parts.catalog.chains.get(`${QUEUE}/0`)?.at(-1)
    return lease && this.world.nodes[lease.holder - 1]
  }

  async #refuseAdd(book: JobBook): Promise<void> {
    const { world } = this
    await world.until('jobs run', () => book.runs.length > 2)
    book.hasFilledDisk = true
    const endFault = fill(this.#leader()!, 0)
    await world.until('an add is refused', () => book.adds.some(({ isRefused }) => isRefused))
    endFault()
  }

  async #disturb(applications: JobApplications, backups: Backups<Add>): Promise<void> {
    const { world } = this
    const { random, nodes } = world
    const { disturbed } = applications.book
    const faults = new Faults(applications, backups, [QUEUE], (name) => this.#count(name))
    const kinds = chooseEvents(random, 2 + below(random, 2), nodes.length)
    if (nodes.length > 1) kinds.push(chosen(random, OUTAGES))
    const noting = ([name, weight, action]: BankEvent): BankEvent => [
      name,
      weight,
      (scene) => {
        if (SILENCING.test(name)) disturbed.add(scene.seat.process.host)
        if (SILENCING_ALL.test(name)) for (let host = 0; host < 1000; host++) disturbed.add(host)
        if (name === 'has a full disk') applications.book.hasFilledDisk = true
        return action(scene)
      },
    ]
    for (let count = 3 + below(random, 4); count > 0; count--) {
      if (random() < 0.3) moveReplicas(world, [`${QUEUE}/0`], 2000)
      const endFault = faults.inject(noting(oneOf(random, kinds)), random() < 0.7 ? this.#leader() : undefined)
      if (endFault !== undefined) world.clock.after(random() * oneOf(random, [100, 3000, 25_000]), endFault)
      await world.pass(random() * oneOf(random, [10, 300, 8000]))
    }
    if (random() < 0.6) await world.pass(25_000, () => faults.areOver)
    await faults.heal()
  }
}
