import type { JobQueue, QueueOptions, Walrus } from '@walrus-log/actors'
import type { QueueRequest } from '@walrus-log/actors/internal/log/queue/protocol/messages.js'
import type { Remote } from '@walrus-log/core'
import type { NodeCalls } from '#cluster/net/calls/node-calls.js'
import { seedsOf } from '../../programs/programs.js'
import type { Ways } from '../../world/program.js'
import { World, type WorldNode } from '../../world/world.js'
import { WorldStore } from '../../world/world-store.js'
import { SimulatedProcess, withProcesses } from '../simulated-process.js'

export const QUEUE = 'jobs'
const TIMEOUT_MS = 60_000

export type Jobs = JobQueue<unknown, unknown>

/** A process with one worker, whose handlers return only when the story lets them. */
export interface Holder {
  process: SimulatedProcess
  /** The ids of the jobs that it has started, and of those that were aborted. */
  started: string[]
  aborted: string[]
  /** Lets all handlers return their inputs, from now on. */
  finish(): Promise<void>
}

/** A cluster with the queue `QUEUE`. */
export class QueueScene {
  readonly world: World

  constructor(world: World) {
    this.world = world
  }

  process(timeoutMs = TIMEOUT_MS): SimulatedProcess {
    const { world } = this
    return new SimulatedProcess({ world, seeds: seedsOf(world), timeoutMs, wakeMs: () => 0.1 })
  }

  run<Result>(process: SimulatedProcess, step: (walrus: Walrus) => Promise<Result>): Promise<Result> {
    return this.world.settled('the step is done', process.run(step), 120_000)
  }

  /** Runs `use` in a process that is killed afterwards. */
  async with<Result>(use: (jobs: Jobs, walrus: Walrus) => Promise<Result>, options?: QueueOptions): Promise<Result> {
    const process = this.process()
    const result = await this.run(process, async (walrus) => use(await walrus.queue(QUEUE, options), walrus))
    process.kill()
    return result
  }

  add(...ids: string[]): Promise<unknown> {
    return this.with((jobs) => jobs.addAll(ids.map((id) => ({ id, input: id }))))
  }

  results(...ids: string[]): Promise<unknown[]> {
    return this.with((jobs) => Promise.all(ids.map((id) => jobs.result(id))))
  }

  async holder(parallel = 10): Promise<Holder> {
    const process = this.process()
    const [started, aborted]: string[][] = [[], []]
    let finish!: () => void
    const finished = new Promise<void>((resolve) => {
      finish = resolve
    })
    await this.run(process, async (walrus) => {
      const jobs = await walrus.queue(QUEUE)
      jobs.work(
        async (input, { id, signal }) => {
          started.push(id)
          signal.addEventListener('abort', () => aborted.push(id))
          await finished
          return input
        },
        { parallel },
      )
    })
    await this.world.pass(500)
    return { process, started, aborted, finish: () => this.run(process, async () => finish()) }
  }

  /** Adds `count` duplicates of a job, so that the service writes checkpoints, copies jobs forward and trims. */
  churn(count: number): Promise<void> {
    return this.with(async (jobs) => {
      for (let added = 0; added < count; added++) await jobs.add('x'.repeat(2000), { id: 'filler', afterMs: 1e9 })
    })
  }

  /** Calls a node as a client in another language would. */
  ask<Result>(node: WorldNode, call: (node: Remote<NodeCalls>) => Promise<Result>): Promise<Result> {
    return this.world.settled('the node answers', call(this.world.at(node)))
  }

  /** Adds the queue's name and time of creation to a request. */
  request(operation: object): QueueRequest {
    const { createdMs } = this.world.serving[0].node!.parts.catalog.topics.get(QUEUE)!
    return { topic: QUEUE, createdMs, ...operation } as QueueRequest
  }

  async partition(at = this.world.serving[0]) {
    const { topics } = await this.world.settled('the status', this.world.at(at).status())
    return topics.find(({ name }) => name === QUEUE)!.partitions[0]
  }

  async leader(at?: WorldNode): Promise<WorldNode> {
    return this.world.nodes[(await this.partition(at)).holder - 1]
  }

  /** Cuts the links between the node and all other nodes. Clients still reach it. */
  isolate(node: WorldNode): void {
    for (const { host } of this.world.nodes) this.world.net.cut.add(`${host}>${node.host}`).add(`${node.host}>${host}`)
  }
}

export const queueStory = (
  nodes: number,
  run: (scene: QueueScene) => Promise<void>,
  { hasStore, ...ways }: Partial<Ways> & { hasStore?: boolean } = {},
) =>
  withProcesses(async () => {
    const world = new World(1)
    Object.assign(world.ways, ways)
    if (hasStore) new WorldStore(world)
    await world.grow(nodes)
    await world.pass(2000)
    await run(new QueueScene(world))
  })
