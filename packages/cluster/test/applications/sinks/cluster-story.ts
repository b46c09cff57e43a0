import { CURSOR_TOPIC } from '@walrus-log/core'
import { below } from '../../../../core/test/support/random.js'
import type { Setting } from '../../programs/connected-program.js'
import { seedsOf } from '../../programs/programs.js'
import { chosen, OUTAGES, oneOf } from '../../world/events.js'
import { World, type WorldNode } from '../../world/world.js'
import { type Applications, type BankEvent, chooseEvents, Faults, type Seat } from '../bank-events.js'
import { SimulatedProcess, withProcesses } from '../simulated-process.js'
import {
  chooseSinkOptions,
  FINISH_MS,
  type Process,
  type Sink,
  type SinkEvent,
  type SinkOptions,
  Sinks,
  TOPIC,
} from './sinks.js'

/** The cluster sizes to choose from. */
const SIZES = [1, 1, 1, 3, 3]
/** The topics whose replicas may be damaged, and whose leaders the faults prefer. */
const TOPICS = [TOPIC, CURSOR_TOPIC]
const NO_BACKUPS = { start() {}, kill() {} }

type SinkSeat = Seat & { sink: Sink }

/** Runs the sinks of `sinks.ts` on a cluster, while they, the nodes and the database fail. */
export class SinkStory implements Applications {
  readonly world: World
  readonly counts = new Map<string, number>()
  readonly seats = new Map<number, SinkSeat>()
  workMs: (seat: number) => number = () => 0
  readonly #options: SinkOptions
  readonly #sinks: Sinks
  #setting!: Setting

  constructor(seed: number, trace?: (line: string) => void, given: Partial<SinkOptions> = {}) {
    const world = new World(seed, trace)
    const { random, clock, ways, net } = world
    this.world = world
    ways.threads = oneOf(random, [3, 1, 1])
    ways.syncMsMax = oneOf(random, [1, 10, 100])
    net.delayMsMax = oneOf(random, [1, 5, 10])
    this.#options = { ...chooseSinkOptions(random), ...given }
    const say = (line: string): void => world.say(line)
    const fail = (error: Error): void => world.fail(error)
    this.#sinks = new Sinks({ clock, random, say, fail, count: this.#count }, this.#options)
    this.#sinks.workMs = (sink) => {
      const seat = [...this.seats.values()].find((each) => each.sink === sink)
      return seat === undefined ? 0 : this.workMs(seat.number)
    }
  }

  readonly #count = (what: string): void => void this.counts.set(what, (this.counts.get(what) ?? 0) + 1)

  run(): Promise<void> {
    return this.#sinks.watchingCursors(() => withProcesses(() => this.#tell()))
  }

  async #tell(): Promise<void> {
    const { world } = this
    const { random } = world
    const [size, timeoutMs] = [oneOf(random, SIZES), oneOf(random, [2000, 8000, 30_000])]
    world.say(`${size} nodes, with ${JSON.stringify(world.ways)} and ${JSON.stringify(this.#options)}`)
    await world.grow(size)
    this.#setting = { world, seeds: seedsOf(world), timeoutMs, wakeMs: () => 0 }
    for (let seat = 1 + below(random, 2); seat >= 0; seat--) this.start(seat)
    if (random() < 0.9) await world.until('a batch is stored', () => this.#sinks.database.rows.length > 0)
    await this.#disturb()
    for (const seat of [...this.seats.values()]) if (seat.isStopping) this.kill(seat)
    if (this.seats.size === 0) this.start(0)
    const inspector = processOf(new SimulatedProcess(this.#setting))
    await world.settled('everything is stored, and the lag is 0', this.#sinks.finish(inspector), FINISH_MS)
  }

  async #disturb(): Promise<void> {
    const { world } = this
    const { random, nodes } = world
    const faults = new Faults(this, NO_BACKUPS, TOPICS, this.#count)
    const asEvent = ([name, action]: SinkEvent): BankEvent => [`sees that ${name}`, 1, action]
    const own = this.#sinks.events.map(asEvent)
    const kinds = chooseEvents(random, 4, nodes.length).filter(([name]) => !name.includes('backup'))
    kinds.push(asEvent(this.#sinks.lateWrite), chosen(random, own), chosen(random, own), chosen(random, own))
    if (nodes.length > 1) kinds.push(chosen(random, OUTAGES))
    for (let count = 4 + below(random, 6); count > 0; count--) {
      // Half of the faults begin during a call.
      if (random() < 0.5) await world.pass(2000, () => this.#sinks.database.inFlight > 0)
      const aimedAt = random() < 0.7 ? this.#leaderOf(oneOf(random, TOPICS)) : undefined
      const endFault = faults.inject(oneOf(random, kinds), aimedAt)
      if (endFault !== undefined) world.clock.after(random() * oneOf(random, [300, 5000, 20_000]), endFault)
      await world.pass(random() * oneOf(random, [10, 500, 5000]))
    }
    // A new record must not be needed to wake a sink.
    if (random() < 0.5) this.#sinks.isAppending = false
    if (random() < 0.6) await world.pass(20_000, () => faults.areOver)
    await faults.heal()
    await world.until('no sink is frozen', () => this.#sinks.frozen === 0)
  }

  #leaderOf(topic: string): WorldNode | undefined {
    const lease = this.world.serving[0]?.node?.parts.catalog.chains.get(`${topic}/0`)?.at(-1)
    return lease && this.world.nodes[lease.holder - 1]
  }

  start(number: number): SinkSeat {
    const known = this.seats.get(number)
    if (known !== undefined) return known
    const process = new SimulatedProcess(this.#setting)
    const seat = { number, process, isStopping: false, sink: this.#sinks.start(processOf(process)) }
    this.seats.set(number, seat)
    return seat
  }

  kill(seat: Seat, hasPower = true): void {
    seat.process.kill(hasPower)
    if (this.seats.get(seat.number) === seat) this.seats.delete(seat.number)
  }

  async stop(seat: SinkSeat): Promise<void> {
    seat.isStopping = true
    await this.#sinks.stop(seat.sink)
    this.kill(seat)
  }

  updateAddresses(): void {
    this.#setting.seeds.splice(0, Number.POSITIVE_INFINITY, ...seedsOf(this.world))
  }
}

const processOf = (process: SimulatedProcess): Process => ({
  name: `application ${process.host}`,
  get isOver() {
    return process.isOver
  },
  after: process.connected.program.machine.after,
  run: (use) => process.run(use),
  freeze: () => process.stall(),
  kill: () => process.kill(),
})
