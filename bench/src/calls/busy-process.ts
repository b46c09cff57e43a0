import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'

/** The process ends by itself after this time, even if the benchmark is killed. It is long enough for the default rounds. */
const LIFE_MS = 30_000
/** A slice can overrun on a busy machine. */
const MARGIN_MS = 2000
const PROGRAM = `for (const endMs = Date.now() + ${LIFE_MS}; Date.now() < endMs; );`

/** Another process that keeps one core busy. */
export class BusyProcess {
  #running: { child: ChildProcess; exited: Promise<unknown>; endMs: number } | undefined

  /** Starts the process, or replaces one that would end within `ms`. */
  async keepFor(ms: number): Promise<void> {
    if (this.#running !== undefined && performance.now() + ms + MARGIN_MS < this.#running.endMs) return
    await this.stop()
    const endMs = performance.now() + LIFE_MS
    const child = spawn(process.execPath, ['-e', PROGRAM], { stdio: 'ignore' })
    await once(child, 'spawn')
    this.#running = { child, exited: once(child, 'exit'), endMs }
  }

  async stop(): Promise<void> {
    this.#running?.child.kill('SIGKILL')
    await this.#running?.exited
    this.#running = undefined
  }
}
