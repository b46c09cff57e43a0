// Runs examples/pipeline as it is, or with the files of bench/peers/pipeline or bench/peers/pipeline-ceiling in place of its log.

import { deepStrictEqual } from 'node:assert/strict'
import { cpSync, mkdirSync, symlinkSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { basename, join } from 'node:path'
import { createInterface } from 'node:readline'
import { DatabaseSync } from 'node:sqlite'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { median } from '../figure.js'
import { readThreadNames, readThreadWrites, threadUsageSince } from '../machine.js'
import { syncedRedis } from '../peers/peer/redis.js'
import { Child, freePort, startServer } from '../peers/run/child.js'
import { SetUpTools } from '../peers/set-up/tools.js'
import { postVisits } from './load.js'

const ROOT = fileURLToPath(new URL('../../../', import.meta.url))
const EXAMPLE = join(ROOT, 'examples/pipeline')
const CEILING = join(ROOT, 'bench/peers/pipeline-ceiling')
const CONNECTIONS = 64
/** A light load leaves each of its connections idle for this long, which is less than the server allows. */
const IDLE_SECONDS = 0.5
const POLL_MS = 20
const WAIT_MS_MAX = 120_000

export type PipelineName = 'walrus' | 'redis' | 'ceiling'

export interface PipelineRun {
  /** Visits per second, until the last is acknowledged, and until the last is in the database and the totals. */
  acceptedRate: number
  storedRate: number
  /** CPU time per visit in µs, by process. `main` has the stage, the totals and the sink, and with Walrus also the log. */
  cpu: Record<'client' | 'web' | 'main' | 'redis', number>
  /** CPU time per visit in µs of the threads of which there is one, however many cores there are. */
  serial: Record<string, number>
}

export interface PacedRun {
  /** The CPU time of all processes but the client, in per cent of a core. */
  cpuPercent: number
  /** The median time until the HTTP answer. */
  answerMs: number
}

export class RunningPipeline {
  readonly #directory: string
  readonly #webIds: number[] = []
  #main: Child | undefined
  #redis: Child | undefined
  #database: DatabaseSync | undefined
  #port = 0
  #totalsPort = 0
  #visits = 0

  constructor(directory: string) {
    this.#directory = directory
  }

  /** Call `end` even if this rejects. */
  async start(name: PipelineName, progress: (line: string) => void): Promise<void> {
    const directory = this.#directory
    mkdirSync(directory, { recursive: true })
    const { program, environment } =
      name === 'redis'
        ? await this.#startRedis(new SetUpTools(progress))
        : { program: name === 'ceiling' ? this.#exampleWith(CEILING) : EXAMPLE, environment: {} }
    this.#port = await freePort()
    do this.#totalsPort = await freePort()
    while (this.#totalsPort === this.#port)
    const addresses = { HOST: '127.0.0.1', PORT: String(this.#port), TOTALS_PORT: String(this.#totalsPort) }
    const command = {
      file: process.execPath,
      arguments: [join(program, 'main.js')],
      environment: { ...environment, ...addresses, DATA_DIR: directory },
    }
    this.#main = new Child(`the pipeline on ${name}`, command, directory)
    createInterface(this.#main.process.stdout!).on('line', (line) => this.#webIds.push(Number(line.split(' ')[1])))
    await this.#waitUntil(async () => this.#webIds.length === availableParallelism())
  }

  async measure(requests: number, visitsPerRequest: number): Promise<PipelineRun> {
    const visits = requests * visitsPerRequest
    const [client, web, main, redis] = [[process.pid], this.#webIds, [this.#main!.id], this.#redisIds].map((ids) =>
      watchCpu(ids, visits),
    )
    const startMs = performance.now()
    const rate = (): number => (1000 * visits) / (performance.now() - startMs)
    await postVisits({ port: this.#port, connections: CONNECTIONS, requests, visitsPerRequest, firstId: this.#visits })
    const acceptedRate = rate()
    await this.#stored(visits)
    const storedRate = rate()
    const cpu = { client: client(), web: web(), main: main(), redis: redis() }
    const serial = Object.fromEntries(Object.entries(this.#serialThreads()).map(([title, id]) => [title, main(id)]))
    if (this.#redis !== undefined) serial['Redis'] = redis(String(this.#redis.id))
    return { acceptedRate, storedRate, cpu, serial }
  }

  /** Sends single visits at a steady rate. */
  async pace(rate: number, seconds: number): Promise<PacedRun> {
    const requests = Math.ceil(rate * seconds)
    const connections = Math.min(Math.ceil(rate * IDLE_SECONDS), CONNECTIONS)
    const micros = watchCpu([...this.#webIds, this.#main!.id, ...this.#redisIds], 1)
    const startMs = performance.now()
    const load = { port: this.#port, connections, requests, visitsPerRequest: 1, firstId: this.#visits, rate }
    const answerMs = median(await postVisits(load))
    const cpuPercent = micros() / 10 / (performance.now() - startMs)
    await this.#stored(requests)
    return { cpuPercent, answerMs }
  }

  get #redisIds(): number[] {
    return this.#redis === undefined ? [] : [this.#redis.id]
  }

  /** The ids of the main process's threads, by title. The sink's is the application's worker that has written most. */
  #serialThreads(): Record<string, string> {
    const main = String(this.#main!.id)
    const names = [...readThreadNames(this.#main!.id)].filter(([id]) => id !== main)
    const writes = readThreadWrites(this.#main!.id)
    const named = (start: string): string | undefined => names.find(([, name]) => name.startsWith(start))?.[0]
    const [sink] = names
      .filter(([id, name]) => !/^walrus-(?!actor)/.test(name) && writes.get(id)! > 0)
      .sort(([one], [other]) => writes.get(other)! - writes.get(one)!)
    const ids = { main, owner: named('walrus-forward'), writer: named('walrus-writer'), sink: sink?.[0] }
    return Object.fromEntries(Object.entries(ids).filter((entry): entry is [string, string] => entry[1] !== undefined))
  }

  #stored(visits: number): Promise<void> {
    this.#visits += visits
    return this.#waitUntil(async () => this.#lastRow() >= this.#visits && (await this.#total()) >= this.#visits)
  }

  /** Throws unless each visit is stored and counted once. */
  async check(): Promise<void> {
    const { rows, ids } = this.#query('SELECT count(*) AS rows, count(DISTINCT id) AS ids FROM visits')
    const visits = this.#visits
    deepStrictEqual({ rows, ids, total: await this.#total() }, { rows: visits, ids: visits, total: visits })
  }

  async end(): Promise<void> {
    this.#database?.close()
    await this.#main?.kill()
    await this.#redis?.kill()
  }

  async #startRedis(tools: SetUpTools): Promise<{ program: string; environment: Record<string, string> }> {
    const directory = this.#directory
    const peer = await tools.prepared('pipeline', async (cwd) => {
      await tools.run('npm', ['ci', '--no-audit', '--no-fund'], { cwd })
    })
    const program = this.#exampleWith(peer)
    symlinkSync(join(peer, 'node_modules'), join(directory, 'node_modules'))
    const port = await freePort()
    this.#redis = await startServer('redis', await syncedRedis(tools, directory, port), directory, port)
    return { program, environment: { REDIS_PORT: String(port) } }
  }

  /** Copies the example, and then these files over it. Its sink still imports `sqliteSink`. */
  #exampleWith(files: string): string {
    const program = join(this.#directory, 'program')
    const filter = (file: string): boolean => !['node_modules', 'data'].includes(basename(file))
    for (const folder of [EXAMPLE, files]) cpSync(folder, program, { recursive: true, filter })
    mkdirSync(join(program, 'node_modules'))
    symlinkSync(ROOT, join(program, 'node_modules/walrus-log'))
    return program
  }

  /** No row is ever deleted, so this is their number, and needs no scan. */
  #lastRow(): number {
    try {
      return this.#query('SELECT max(rowid) AS last FROM visits')['last']
    } catch (error) {
      if (/no such table/.test(String(error))) return 0
      throw error
    }
  }

  #query(sql: string): Record<string, number> {
    this.#database ??= new DatabaseSync(join(this.#directory, 'visits.db'), { timeout: WAIT_MS_MAX })
    return this.#database.prepare(sql).get() as Record<string, number>
  }

  async #total(): Promise<number> {
    const counts = (await (await fetch(`http://127.0.0.1:${this.#totalsPort}`)).json()) as Record<string, number>
    return Object.values(counts).reduce((sum, count) => sum + count, 0)
  }

  async #waitUntil(isDone: () => Promise<boolean>): Promise<void> {
    for (const endMs = performance.now() + WAIT_MS_MAX; !(await isDone()); await sleep(POLL_MS)) {
      if (!this.#main!.isRunning) await this.#main!.failure()
      if (performance.now() > endMs) throw new Error(`${this.#main!.name} is not done after ${WAIT_MS_MAX / 1000} s`)
    }
  }
}

/** Returns a function that tells the CPU time of these processes since this call, or of one of their threads, in µs for each of `count`. */
function watchCpu(processIds: readonly number[], count: number): (threadId?: string) => number {
  const usages = processIds.map(threadUsageSince)
  return (threadId) => {
    const threads = usages.flatMap((usage) => usage()).filter(({ id }) => id === (threadId ?? id))
    return threads.reduce((sum, { nanoseconds }) => sum + nanoseconds, 0) / 1000 / count
  }
}
