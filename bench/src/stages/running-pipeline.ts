// Runs examples/pipeline as it is, or with the files of bench/peers/pipeline in place of its log.

import { deepStrictEqual } from 'node:assert/strict'
import { cpSync, mkdirSync, symlinkSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { basename, join } from 'node:path'
import { createInterface } from 'node:readline'
import { DatabaseSync } from 'node:sqlite'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { threadUsageSince } from '../machine.js'
import { syncedRedis } from '../peers/peer/redis.js'
import { Child, freePort, startServer } from '../peers/run/child.js'
import { SetUpTools } from '../peers/set-up/tools.js'
import { postVisits } from './load.js'

const EXAMPLE = fileURLToPath(new URL('../../../examples/pipeline/', import.meta.url))
const CONNECTIONS = 64
const POLL_MS = 20
const WAIT_MS_MAX = 120_000

export type PipelineName = 'walrus' | 'redis'

export interface PipelineRun {
  /** Visits per second, until the last is acknowledged, and until the last is in the database and the totals. */
  acceptedRate: number
  storedRate: number
  /** CPU time per visit in µs, by process. `main` has the stage, the totals and the sink, and with Walrus also the log. */
  cpu: Record<'client' | 'web' | 'main' | 'redis', number>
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
      name === 'redis' ? await this.#startRedis(new SetUpTools(progress)) : { program: EXAMPLE, environment: {} }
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
    const watch = (...ids: number[]) => {
      const usages = ids.map(threadUsageSince)
      return () => usages.flatMap((usage) => usage()).reduce((sum, one) => sum + one.nanoseconds, 0) / 1000 / visits
    }
    const [client, web, main] = [watch(process.pid), watch(...this.#webIds), watch(this.#main!.id)]
    const redis = this.#redis === undefined ? () => 0 : watch(this.#redis.id)
    const startMs = performance.now()
    const rate = (): number => (1000 * visits) / (performance.now() - startMs)
    await postVisits({ port: this.#port, connections: CONNECTIONS, requests, visitsPerRequest, firstId: this.#visits })
    const acceptedRate = rate()
    this.#visits += visits
    await this.#waitUntil(async () => this.#lastRow() >= this.#visits && (await this.#total()) >= this.#visits)
    return { acceptedRate, storedRate: rate(), cpu: { client: client(), web: web(), main: main(), redis: redis() } }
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
    const program = join(directory, 'program')
    const filter = (file: string): boolean => !['node_modules', 'data'].includes(basename(file))
    for (const folder of [EXAMPLE, peer]) cpSync(folder, program, { recursive: true, filter })
    symlinkSync(join(peer, 'node_modules'), join(directory, 'node_modules'))
    const port = await freePort()
    this.#redis = await startServer('redis', await syncedRedis(tools, directory, port), directory, port)
    return { program, environment: { REDIS_PORT: String(port) } }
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
