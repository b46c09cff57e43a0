// Stories of the relay on a cluster. In those about stale reads, the deposed shard still runs and the reader can still reach it.

import { defineJournaledActor, type Entities, type Walrus } from '@walrus-log/actors'
import { afterEach, expect, test, vi } from 'vitest'
import { settingOf } from '../programs/programs.js'
import { World, type WorldNode } from '../world/world.js'
import { SimulatedProcess, withProcesses } from './simulated-process.js'

afterEach(() => void vi.restoreAllMocks())

interface Counter {
  add(amount: number): Promise<number>
  sum(): number
}

const TIMEOUT_MS = 120_000
/** The events, states, answers and inbox. */
const SUFFIXES = ['', '.states', '.answers', '.inbox']

/** A process that sends to the counter `a`, and may run it. */
class Application {
  readonly process: SimulatedProcess
  /** The handlers that have run here. */
  readonly runs: string[] = []
  readonly #world: World
  #counters!: Entities<Counter>

  constructor(world: World, hasRelay: boolean) {
    this.#world = world
    this.process = new SimulatedProcess({ ...settingOf(world, TIMEOUT_MS), hasRelay })
  }

  get host(): number {
    return this.process.host
  }

  async open(topic: string, isRunner: boolean): Promise<this> {
    const counter = defineJournaledActor<Counter, number, number>({
      initial: 0,
      apply: (sum, amount) => sum + amount,
      commands: (_context, { state, persist }) => ({
        add: (amount) => {
          this.runs.push('add')
          return persist(amount, (sum) => sum)
        },
        sum: () => {
          this.runs.push('sum')
          return state()
        },
      }),
    })
    const options = { topic, partitions: 1, idleMs: 3_600_000, ...(!isRunner && { threads: 0 }) }
    this.#counters = await this.done((walrus) => walrus.entities(counter, options))
    return this
  }

  done<Result>(use: (walrus: Walrus) => Promise<Result>): Promise<Result> {
    return this.#world.settled('the call completes', this.process.run(use))
  }

  get ask() {
    return this.#counters.get('a').ask.with({ timeoutMs: TIMEOUT_MS })
  }

  add(amount: number): Promise<number> {
    return this.done(() => this.ask.add(amount))
  }

  sum(): Promise<number> {
    return this.done(() => this.ask.sum())
  }
}

/** A cluster with a counter whose sum is 1, the application that runs it, and one that only sends. */
class Scene {
  readonly world = new World(1)
  topic = ''
  runner!: Application
  sender!: Application
  /** The replicas of the answers, with their leader first. */
  replicas!: WorldNode[]

  /** Tries further topics until the leader of the answers is `isWanted`. */
  async begin(nodes: number, isWanted: (leader: WorldNode) => Promise<boolean> | boolean = () => true): Promise<void> {
    const { world } = this
    Object.assign(world.ways, { leaseEntriesMax: 100_000, segmentBytes: 1 << 20 })
    await world.grow(nodes)
    await world.pass(2000)
    do {
      this.runner?.process.kill()
      this.topic += 's'
      this.runner = await this.start()
      await this.runner.add(1)
      this.replicas = await this.replicasOf(`${this.topic}.answers`)
    } while (!(await isWanted(this.replicas[0])))
    this.sender = await this.start({ isRunner: false })
    await this.sender.sum()
  }

  readonly isNotCoordinator = async (node: WorldNode): Promise<boolean> =>
    node !== (await this.replicasOf('__cursors'))[0]

  start({ isRunner = true, hasRelay = true } = {}): Promise<Application> {
    return new Application(this.world, hasRelay).open(this.topic, isRunner)
  }

  async #partitionsOf(topics: string[], at = this.world.serving[0]) {
    const status = await this.world.settled('the status', this.world.at(at).status())
    return topics.map((topic) => status.topics.find(({ name }) => name === topic)!.partitions[0])
  }

  async replicasOf(topic: string, at?: WorldNode): Promise<WorldNode[]> {
    const [{ holder, copies }] = await this.#partitionsOf([topic], at)
    return [holder, ...copies.filter((id) => id !== holder)].map((id) => this.world.nodes[id - 1])
  }

  /** Resolves to the records that `work` appends to each of the counter's topics. */
  async appendsOf(work: () => Promise<unknown>): Promise<number[]> {
    const topics = SUFFIXES.map((suffix) => this.topic + suffix)
    const before = await this.#partitionsOf(topics)
    await work()
    // The answers are relayed before they are durable.
    await this.world.pass(2000)
    return (await this.#partitionsOf(topics)).map(({ next }, index) => next! - before[index].next!)
  }

  cut(ones: readonly { host: number }[], others: readonly { host: number }[]): void {
    for (const one of ones)
      for (const other of others) this.world.net.cut.add(`${one.host}>${other.host}`).add(`${other.host}>${one.host}`)
  }

  /** Lets the runner and the sender reach only these nodes. Returns the others. */
  confineTo(nodes: WorldNode[]): WorldNode[] {
    const others = this.world.nodes.filter((node) => !nodes.includes(node))
    this.cut([this.runner, this.sender], others)
    return others
  }

  /** Once the successor's write is acknowledged, reads through the former leader. Heals all cuts after `heal`. */
  async expectFreshRead(successor: Application, heal = (): unknown => undefined): Promise<void> {
    const { world, replicas, sender } = this
    expect(await successor.add(10)).toBe(11)
    const checks = vi.spyOn(replicas[0].node!.parts.quorumRead, 'refresh')
    const read = sender.process.run(() => sender.ask.sum())
    await world.pass(200)
    expect(checks, 'the deposed shard has answered').toHaveBeenCalled()
    await heal()
    world.net.cut.clear()
    expect(await world.settled('the read', read)).toBe(11)
  }
}

const story = (run: (scene: Scene) => Promise<void>) => (): Promise<void> => withProcesses(() => run(new Scene()))

test(
  'an ask appends its events and its answer, but no message',
  story(async (scene) => {
    await scene.begin(3)
    const thrice = (ask: (application: Application) => Promise<number>) => async () => {
      for (const application of [scene.sender, scene.runner, scene.sender]) await ask(application)
    }
    expect(await scene.appendsOf(thrice((application) => application.add(1)))).toEqual([3, 0, 3, 0])
    expect(await scene.appendsOf(thrice((application) => application.sum()))).toEqual([0, 0, 3, 0])
  }),
)

test(
  'an idle shard makes one call to its relay in several seconds, and an idle sender none',
  story(async (scene) => {
    await scene.begin(1)
    const { world, runner, sender } = scene
    const [{ disk }] = world.nodes
    await world.pass(15_000)
    const [served, sent] = [runner, sender].map(({ process }) => vi.spyOn(process.connected.destination, 'relay'))
    const before = { calls: disk.calls, events: world.events }
    await world.pass(40_000)
    expect(served.mock.calls.length).toBeLessThanOrEqual(5)
    expect(sent).not.toHaveBeenCalled()
    expect(disk.calls).toBe(before.calls)
    expect((world.events - before.events) / 40).toBeLessThan(15)
    expect(await scene.appendsOf(() => sender.sum())).toEqual([0, 0, 1, 0])
  }),
)

test.each([
  ['does not run the handler twice', false],
  ['does not run the handler twice if its shard dies too', true],
])('a lost reply %s', (_, isShardLost) =>
  story(async (scene) => {
    await scene.begin(1)
    const { world, runner, sender } = scene
    const standby = await scene.start()
    runner.runs.length = 0
    world.net.cut.add(`${world.nodes[0].host}>${sender.host}`)
    const added = sender.process.run(() => sender.ask.add(10))
    await world.pass(200)
    expect(runner.runs).toEqual(['add'])
    if (isShardLost) runner.process.kill()
    world.net.reset(sender.host)
    world.net.cut.clear()
    expect(await world.settled('the answer', added)).toBe(11)
    expect(await sender.sum()).toBe(11)
    expect([runner.runs, standby.runs]).toEqual(isShardLost ? [['add'], ['sum']] : [['add', 'sum'], []])
  })(),
)

// A successor with the relay would replace the old shard there anyway. One without it only opens its producers.
test(
  'a shard that was paused and deposed answers no read',
  story(async (scene) => {
    await scene.begin(3, scene.isNotCoordinator)
    const { world, runner, sender } = scene
    const successor = await scene.start({ hasRelay: false })
    await sender.sum()
    // The shard does not learn of its deposal, and its long poll at the relay outlasts it.
    scene.cut([runner], [(await scene.replicasOf('__cursors'))[0]])
    await world.pass(2000)
    const resume = runner.process.stall()
    expect(await successor.add(10)).toBe(11)
    runner.runs.length = 0
    const read = sender.process.run(() => sender.ask.sum())
    await world.pass(200)
    resume()
    expect(await world.settled('the read', read)).toBe(11)
    // The failed append of a stale answer can end the relay before the answer leaves, so the result alone proves too little.
    expect(runner.runs).toEqual([])
  }),
)

test(
  'a node that was cut off with its shard and has lost its lease passes on no read',
  story(async (scene) => {
    await scene.begin(3)
    const successor = await scene.start()
    const [leader] = scene.replicas
    scene.cut([leader], [successor, ...scene.confineTo([leader])])
    await scene.expectFreshRead(successor)
  }),
)

test(
  'a node that learns of its lost lease while it checks a read drops the answer',
  story(async (scene) => {
    await scene.begin(3, scene.isNotCoordinator)
    const successor = await scene.start()
    const [leader] = scene.replicas
    scene.confineTo([leader])
    // It still hears the others, but applies no metadata.
    leader.isHanging = true
    await scene.world.pass(15_000)
    await scene.expectFreshRead(successor, () => {
      leader.isHanging = false
      return scene.world.pass(1000)
    })
  }),
)

test(
  'after a rescue of the answers, their former leader passes on no read, although its follower still hears it',
  story(async (scene) => {
    await scene.begin(5)
    const { world, topic, replicas } = scene
    const successor = await scene.start()
    const stranded = replicas.slice(0, 2)
    const others = scene.confineTo(stranded)
    scene.cut(stranded, [successor, ...others])
    await world.pass(10_000)
    const operator = world.at(others[0])
    for (const name of ['__cursors', ...SUFFIXES.map((suffix) => topic + suffix)]) {
      const copies = await scene.replicasOf(name, others[0])
      if (!stranded.every((node) => copies.includes(node))) continue
      const { end } = await world.settled('the plan', operator.rescue(name, 0, null))
      await world.settled('the rescue', operator.rescue(name, 0, end))
    }
    await scene.expectFreshRead(successor)
  }),
)

test(
  'reads are relayed again after the leader of the answers has restarted',
  story(async (scene) => {
    await scene.begin(1)
    const { world, sender } = scene
    world.kill(world.nodes[0], true)
    world.start(world.nodes[0])
    expect(await sender.sum()).toBe(1)
    await world.pass(6000)
    expect(await scene.appendsOf(() => sender.sum())).toEqual([0, 0, 1, 0])
  }),
)
