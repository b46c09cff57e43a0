import { setImmediate } from 'node:timers/promises'
import type { Walrus } from '@walrus-log/actors'
// Opening a queue may load this, which virtual time would not wait for.
import '@walrus-log/actors/internal/walrus/nodemon.js'
import { installVirtualTime, switchTo, waitWhile } from '../../../actors/test/simulation/virtual-time.js'
import { ConnectedProgram, type Setting } from '../programs/connected-program.js'
import { ticks } from '../world/program.js'
import type { World } from '../world/world.js'

/** Large enough that a lane can have more batches in flight than the leader caches offsets for. */
const LANE_BYTES_MAX = 64 * 1024 * 1024
/** How many rounds of timers an actor system needs in order to close. */
const RELEASE_ROUNDS = 3

/** The processes of the running story, and the world in which the latest one was started. */
let story: { processes: SimulatedProcess[]; world?: World } | undefined

/**
 * Runs a story that uses `SimulatedProcess`. An uncaught error in any process fails the story, and warnings go to its trace. Afterwards,
 * all processes are released and real time is restored.
 */
export async function withProcesses(run: () => Promise<void>): Promise<void> {
  const current: NonNullable<typeof story> = { processes: [] }
  const uncaught: unknown[] = []
  const note = (error: unknown): void => void uncaught.push(error)
  const { emitWarning } = process
  const uninstall = installVirtualTime()
  story = current
  process.on('unhandledRejection', note).on('uncaughtException', note)
  process.emitWarning = (warning) => current.world?.say(`  warning: ${warning}`)
  try {
    await run()
    await setImmediate()
    if (uncaught.length > 0) throw uncaught[0]
  } finally {
    process.emitWarning = () => {}
    for (const one of current.processes) await one.release()
    await setImmediate()
    story = undefined
    process.emitWarning = emitWarning
    process.off('unhandledRejection', note).off('uncaughtException', note)
    uninstall()
  }
}

/**
 * An application process, with the `Walrus` that `Cluster.connect` returns. Consumers, subscriptions, the actor system, journals and
 * entities all run unmodified. Actors run in the main thread.
 */
export class SimulatedProcess {
  readonly connected: ConnectedProgram
  readonly #world: World
  #walrus: Walrus | undefined

  constructor(setting: Setting) {
    if (story === undefined) throw new Error('a simulated process needs withProcesses')
    this.#world = setting.world
    this.connected = new ConnectedProgram({ ...setting, waitWhile, laneBytesMax: LANE_BYTES_MAX })
    story.processes.push(this)
    story.world = setting.world
  }

  get host(): number {
    return this.connected.program.host
  }

  get isOver(): boolean {
    return this.connected.program.isOver
  }

  /** Calls `use` in the main thread. Always enter the process this way, because timers belong to the thread whose event is being handled. */
  run<Result>(use: (walrus: Walrus) => Promise<Result>): Promise<Result> {
    return new Promise((resolve) => {
      this.connected.program.machine.soon(() => {
        this.#walrus ??= this.connected.log.walrus((event) => {
          if (event.type === 'failed') this.#world.say(`  process ${this.host}: ${event.path} failed: ${event.error}`)
        })
        resolve(use(this.#walrus))
      })
    })
  }

  /** Simulates SIGKILL, or the exit after `close`. With `hasPower` false, the nodes still see the process's connections as open. */
  kill(hasPower = true): void {
    for (const thread of [this.connected.program, this.connected.forwarder]) {
      thread.isOver = true
      this.#world.net.end(thread, hasPower)
    }
  }

  /** Simulates SIGSTOP, or with `isMainOnly` a blocked event loop. Returns a function that resumes the process. */
  stall(isMainOnly = false): () => void {
    const { program, forwarder } = this.connected
    const threads = isMainOnly ? [program] : [program, forwarder]
    for (const thread of threads) thread.isStopped = true
    return () => {
      for (const thread of threads) this.#world.resume(thread)
    }
  }

  /** Frees the process's memory after the story. Only immediate timers still fire, which is enough to close everything. */
  async release(): Promise<void> {
    const due: (() => void)[] = []
    const after = (ms: number, action: () => void) => {
      if (ms <= 1) due.push(action)
      return { cancel() {} }
    }
    this.kill()
    switchTo({ ...this.connected.program.machine, after })
    this.connected.log.kill()
    for (let round = 0; round < RELEASE_ROUNDS; round++) {
      await ticks()
      for (const action of due.splice(0)) action()
    }
    await ticks()
  }
}
