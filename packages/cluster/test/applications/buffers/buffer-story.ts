// Virtual time would not wait for this to load.
import '@walrus-log/actors/internal/log/buffer/watch.js'
import type { Topic, Walrus } from '@walrus-log/actors'
import { assert, CURSOR_TOPIC, systemErrorCode } from '@walrus-log/core'
import { pause } from '#cluster/machine.js'
import { below } from '../../../../core/test/support/random.js'
import { isOutage } from '../../bank/bank.js'
import type { Setting } from '../../programs/connected-program.js'
import { seedsOf } from '../../programs/programs.js'
import { chosen, OUTAGES, oneOf } from '../../world/events.js'
import { World } from '../../world/world.js'
import { type Applications, type BankEvent, chooseEvents, Faults, type Seat } from '../bank-events.js'
import { SimulatedProcess, withProcesses } from '../simulated-process.js'

const TOPICS = ['inputs', 'outputs'] as const
const FINISH_MS = 600_000
const PADDING = 'x'.repeat(200)
/** The stage copies this many records at once, and each application has this many appends in flight. */
const AT_ONCE = 3
/** The most that one record takes, alone in its batch. */
const RECORD_BYTES_MAX = 400
const SEATS = 3

interface Value {
  id: string
  padding: string
}

async function join(topic: Topic<Value>, group: string): Promise<void> {
  await using consumer = topic.consumer(group, { checkpoint: 'manual', from: 'start' })
  await consumer.read(1)
}

/**
 * Applications append to a buffer, a stage copies it to a second one, and a slow sink reads that, while applications and nodes fail.
 *
 * Safety: no group loses a record, the sink gets each acknowledged one from one offset and no refused one, and both buffers stay bounded.
 * Progress: once the faults end, both buffers empty, and accept appends.
 */
export class BufferStory implements Applications {
  readonly world: World
  readonly counts = new Map<string, number>()
  readonly seats = new Map<number, Seat>()
  workMs: (seat: number) => number = () => 0
  readonly #setting: Setting
  readonly #outcomes = new Map<string, 'unknown' | 'stored' | 'refused'>()
  /** Where the sink has found each record. */
  readonly #places = new Map<string, string>()
  readonly #visits: Promise<void>[] = []
  readonly #partitions: number
  readonly #bufferBytes: number
  #sinkMs: number
  #isSending = true
  #inspector: SimulatedProcess | undefined

  constructor(seed: number, trace?: (line: string) => void) {
    this.world = new World(seed, trace)
    const { random, ways, net } = this.world
    ways.leaseEntriesMax = oneOf(random, [30, 1000, 1000])
    ways.threads = oneOf(random, [3, 1, 1, 1])
    ways.syncMsMax = oneOf(random, [1, 10, 100])
    net.delayMsMax = oneOf(random, [1, 5, 10])
    this.#partitions = oneOf(random, [1, 2])
    this.#bufferBytes = oneOf(random, [1, 1000, 4000])
    this.#sinkMs = oneOf(random, [0, 500, 2000])
    this.#setting = { world: this.world, seeds: [], timeoutMs: oneOf(random, [2000, 8000]), wakeMs: () => 0 }
  }

  run(): Promise<void> {
    return withProcesses(async () => {
      const { world } = this
      const { random } = world
      await world.grow(oneOf(random, [1, 3, 3, 3]))
      this.updateAddresses()
      await this.#inspect(async (topics) => {
        for (const topic of topics) await join(topic, 'main')
      })
      const faults = new Faults(this, { start() {}, kill() {} }, [CURSOR_TOPIC, ...TOPICS], (name) => this.#count(name))
      this.start(0)
      await this.#disturb(faults)
      await faults.heal()
      await this.#finish()
    })
  }

  async #disturb(faults: Faults): Promise<void> {
    const { world } = this
    const { random, nodes } = world
    // A trim by hand may remove unread records.
    const kinds: BankEvent[] = chooseEvents(random, 3, nodes.length).filter(([name]) => !/trimmed/.test(name))
    kinds.push(['sees a group come and go', 1, () => void this.#visit()])
    if (nodes.length > 1) kinds.push(chosen(random, OUTAGES))
    for (let count = 4 + below(random, 4); count > 0; count--) {
      await world.pass(random() * 3000)
      const endFault = faults.inject(oneOf(random, kinds))
      if (endFault !== undefined) world.clock.after(random() * oneOf(random, [100, 3000, 15_000]), endFault)
    }
  }

  /** A new group may be placed at any moment, and must then lose nothing. `#finish` checks and deletes it. */
  async #visit(): Promise<void> {
    const process = new SimulatedProcess(this.#setting)
    const visit = async (walrus: Walrus): Promise<void> => {
      const [inputs] = await this.#open(process, walrus)
      await join(inputs, `visitor-${process.host}`)
    }
    this.#visits.push(process.run(visit).catch((error) => this.#unlessOutage(error)))
  }

  async #finish(): Promise<void> {
    const { world } = this
    await world.settled('the visits', Promise.all(this.#visits), FINISH_MS)
    this.#isSending = false
    this.#sinkMs = 0
    this.start(0)
    await this.#inspect(
      async ([inputs, outputs]) => {
        for (const topic of [inputs, outputs]) {
          const { buffer, groups } = await topic.stats()
          // Each application may have used the same room before it knew of the others.
          const overshoot = SEATS * (this.#bufferBytes + 2 * this.#partitions * AT_ONCE * RECORD_BYTES_MAX)
          assert(buffer!.bytes <= this.#bufferBytes + overshoot, `${topic.name} holds ${buffer!.bytes} bytes`)
          for (const { group, dropped } of groups) assert(!dropped, `group ${group} has lost ${dropped} records`)
        }
        for (const { group } of await inputs.groups()) if (group !== 'main') await inputs.deleteGroup(group)
      },
      'GROUP_ACTIVE',
      'UNKNOWN_GROUP',
    )
    await this.#inspect(async (topics, process) => {
      const drain = async (): Promise<void> => {
        for (const topic of topics)
          while ((await topic.stats()).records > 0) await pause(process.connected.program.machine, 500)
      }
      await drain()
      while ((await this.#append(topics[0])) !== 'stored') await drain()
      await drain()
      for (const topic of topics) assert(!(await topic.stats()).groups[0].dropped, `${topic.name} has lost records`)
    })
    for (const [id, outcome] of this.#outcomes) {
      assert(outcome === 'unknown' || this.#places.has(id) === (outcome === 'stored'), `${id} was ${outcome}`)
      this.#count(`(appends: ${outcome})`)
    }
  }

  #count(what: string): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + 1)
  }

  #open({ connected }: SimulatedProcess, walrus: Walrus): Promise<Topic<Value>[]> {
    const options = { codec: 'json', partitions: this.#partitions, bufferBytes: this.#bufferBytes } as const
    return Promise.all(
      TOPICS.map((name) => connected.insist(() => walrus.topic<Value>(name, options), 'UNKNOWN_OUTCOME')),
    )
  }

  #inspect(
    use: (topics: Topic<Value>[], process: SimulatedProcess) => Promise<void>,
    ...codes: string[]
  ): Promise<void> {
    this.#inspector ??= new SimulatedProcess(this.#setting)
    const process = this.#inspector
    const used = process.run(async (walrus) => {
      const topics = await this.#open(process, walrus)
      await process.connected.insist(() => use(topics, process), 'UNKNOWN_OUTCOME', ...codes)
    })
    return this.world.settled('the inspection', used, FINISH_MS)
  }

  async #append(inputs: Topic<Value>): Promise<string> {
    const id = `r${this.#outcomes.size}`
    this.#outcomes.set(id, 'unknown')
    try {
      await inputs.append({ id, padding: PADDING })
      this.#outcomes.set(id, 'stored')
    } catch (error) {
      if (systemErrorCode(error) === 'TOPIC_FULL') this.#outcomes.set(id, 'refused')
      else this.#unlessOutage(error)
    }
    return this.#outcomes.get(id)!
  }

  #unlessOutage(error: unknown): void {
    if (!isOutage(error) && !/^(CLOSED|TOPIC_FULL|STOP_TIMEOUT|CONSUMER_FENCED)$/.test(systemErrorCode(error)))
      this.world.fail(error as Error)
  }

  start(number: number): Seat {
    const known = this.seats.get(number)
    if (known !== undefined) return known
    const process = new SimulatedProcess(this.#setting)
    const seat = { number, process, isStopping: false }
    const { machine } = process.connected.program
    const onError = (error: Error): void => {
      if (seat.isStopping) this.#unlessOutage(error)
      else if (!process.isOver) this.world.fail(error)
    }
    const run = async (walrus: Walrus): Promise<void> => {
      const [inputs, outputs] = await this.#open(process, walrus)
      if (seat.isStopping) return
      const copying = inputs
        .consumer('main')
        .transform(({ value }, tx) => tx.append(outputs, value), { recordsMax: AT_ONCE, retryMs: [] })
      const sinking = outputs.consumer('main').each(async ({ value: { id }, partition, offset }) => {
        const place = `${partition}/${offset}`
        if ((this.#places.get(id) ?? place) !== place) this.world.fail(new Error(`${id} was copied twice`))
        this.#places.set(id, place)
        await pause(machine, this.world.random() * this.#sinkMs + this.workMs(number))
      })
      for (const running of [copying, sinking]) running.catch(onError)
      while (this.#isSending && !seat.isStopping) {
        await Promise.all(Array.from({ length: AT_ONCE }, () => this.#append(inputs)))
        await pause(machine, this.world.random() * 500)
      }
    }
    process.run(run).catch(onError)
    this.seats.set(number, seat)
    return seat
  }

  kill(seat: Seat, hasPower = true): void {
    seat.process.kill(hasPower)
    if (this.seats.get(seat.number) === seat) this.seats.delete(seat.number)
  }

  async stop(seat: Seat): Promise<void> {
    seat.isStopping = true
    await seat.process.run((walrus) => walrus.close().catch((error) => this.#unlessOutage(error)))
    this.kill(seat)
  }

  updateAddresses(): void {
    this.#setting.seeds.splice(0, Number.POSITIVE_INFINITY, ...seedsOf(this.world))
  }
}
