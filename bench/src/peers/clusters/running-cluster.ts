import { execFile } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { askNode, COMMAND } from '../../nodes.js'
import type { ServerPlan } from '../peer.js'
import { Child, freePort, startServer } from '../run/child.js'
import { usageOf } from '../run/processes.js'
import type { SetUpTools } from '../set-up/tools.js'
import type { Contender, Places, Workload } from './contenders.js'
import type { Answer, Order } from './orders.js'

/** One round's results: entries per second for each workload and for `read`, `pause` in seconds, and `memory` in MiB. */
export type Figures = Partial<Record<Exclude<Workload, 'kill'> | 'read' | 'pause' | 'memory', number>>

const PIPELINES = 10
const DEPTH = 1000
/** Topics of the `topics` workload, with one closed-loop client each. */
const MANY_TOPICS = Array.from({ length: 200 }, (_, index) => `many-${index}`)
const KILL_CLIENTS = 16
const KILL_AFTER_SECONDS = 0.5
/** How long the other nodes get to discover a newly started node, so that new topics place a replica on it. */
const SETTLE_MS = 3000
const SILENCE_SECONDS_MAX = 300

/** A contender's three nodes and its driver. */
export class RunningCluster {
  readonly contender: Contender
  readonly #places: Places
  readonly #plans: ServerPlan[] = []
  readonly #nodes: Child[] = []
  #driver: Child | undefined
  #answers!: AsyncIterator<string>
  #topics = 0

  constructor(contender: Contender, directory: string) {
    this.contender = contender
    this.#places = { directory, clients: [], peers: [] }
  }

  async start(tools: SetUpTools): Promise<void> {
    const { node, driver } = await this.contender.setUp(tools)
    const places = this.#places
    mkdirSync(places.directory)
    const ports = new Set<number>()
    while (ports.size < 6) ports.add(await freePort())
    places.clients = [...ports].slice(0, 3)
    places.peers = [...ports].slice(3)
    this.#plans.push(...places.clients.map((_, index) => node(index, places)))
    for (const plan of this.#plans) await plan.before?.()
    const started = await Promise.allSettled(this.#plans.map((_, index) => this.#startNode(index)))
    for (const outcome of started) if (outcome.status === 'rejected') throw outcome.reason
    if (!this.contender.isBare) await sleep(SETTLE_MS)
    this.#driver = new Child(`the driver of ${this.contender.name}`, driver(places), places.directory)
    this.#answers = createInterface(this.#driver.process.stdout!)[Symbol.asyncIterator]()
  }

  async #startNode(index: number): Promise<void> {
    const { directory, clients } = this.#places
    this.#nodes[index] = await startServer(this.contender.name, this.#plans[index], directory, clients[index])
  }

  createManyTopics(): Promise<unknown> {
    return this.#ask({ do: 'create', topics: MANY_TOPICS })
  }

  /** All runs of the `topics` workload reuse the same topics, because creating them takes longer than a run. */
  async writeManyTopics(seconds: number): Promise<Figures> {
    const written = await this.#ask({
      do: 'write',
      topics: MANY_TOPICS,
      clients: MANY_TOPICS.length,
      depth: 1,
      seconds,
    })
    return { topics: written.count / written.seconds }
  }

  readManyTopics(): Promise<unknown> {
    return this.#ask({ do: 'read', topics: MANY_TOPICS })
  }

  /** Writes to a new topic for `seconds`, and reads it back. */
  async measure(workload: Workload, seconds: number): Promise<Figures> {
    const topics = [`topic-${++this.#topics}`]
    await this.#ask({ do: 'create', topics })
    if (workload === 'kill') return this.#killLeader(topics, seconds)
    const isPipelined = workload === 'pipelined'
    const [clients, depth] = isPipelined ? [PIPELINES, this.contender.depth ?? DEPTH] : [Number(workload), 1]
    const written = await this.#ask({ do: 'write', topics, clients, depth, seconds })
    const read = await this.#ask({ do: 'read', topics })
    const figures = { [workload]: written.count / written.seconds }
    if (!isPipelined || this.contender.isBare) return figures
    const bytes = usageOf(this.#nodes.map(({ id }) => id))?.residentBytesMax
    return { ...figures, read: read.count / read.seconds, ...(bytes && { memory: bytes / 2 ** 20 }) }
  }

  async #killLeader(topics: string[], seconds: number): Promise<Figures> {
    const index = JSON.parse(await askNode(this.#places.clients[0], `STATE ${topics[0]}`)).leader_node - 1
    const [{ waitMsMax }] = await Promise.all([
      this.#ask({ do: 'write', topics, clients: KILL_CLIENTS, depth: 1, seconds: KILL_AFTER_SECONDS + seconds }),
      sleep(KILL_AFTER_SECONDS * 1000).then(() => this.#nodes[index].kill()),
    ])
    await this.#ask({ do: 'read', topics })
    await this.#startNode(index)
    await sleep(SETTLE_MS)
    // Wait for the restarted node to catch up. Otherwise the next kill would leave only one up-to-date node.
    const other = `127.0.0.1:${this.#places.clients[(index + 1) % this.#nodes.length]}`
    await promisify(execFile)(process.execPath, [COMMAND, 'cluster', 'wait', '--cluster', other])
    return { pause: waitMsMax! / 1000 }
  }

  async #ask(order: Order): Promise<Answer> {
    const driver = this.#driver!
    const limit = setTimeout(
      () => driver.killGroup(),
      (SILENCE_SECONDS_MAX + ('seconds' in order ? order.seconds : 0)) * 1000,
    )
    driver.process.stdin!.write(`${JSON.stringify(order)}\n`)
    const { value, done } = await this.#answers.next()
    clearTimeout(limit)
    return done ? driver.failure() : JSON.parse(value)
  }

  async end(): Promise<void> {
    await Promise.all([this.#driver, ...this.#nodes].map((child) => child?.kill()))
  }
}
