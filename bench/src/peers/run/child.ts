import { type ChildProcess, spawn } from 'node:child_process'
import { createConnection, createServer } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Command, ServerPlan } from '../peer.js'

const READY_MS_MAX = 60_000
const POLL_MS = 10
const REASON_CHARACTERS = 2000

/** These processes are killed when the harness exits. */
const runningChildren = new Set<Child>()
process.on('exit', () => {
  for (const child of runningChildren) child.killGroup()
})

/** A peer's process. The end of its standard error is kept for error messages. */
export class Child {
  readonly process: ChildProcess
  readonly name: string
  readonly #killSignal: NodeJS.Signals
  #error = ''
  #ending: Promise<number | string>

  constructor(name: string, command: Command, cwd: string) {
    this.name = name
    this.#killSignal = command.killSignal ?? 'SIGKILL'
    this.process = spawn(command.file, command.arguments, {
      cwd,
      ...command.user,
      env: { ...process.env, ...command.environment },
      stdio: ['pipe', 'pipe', 'pipe'],
      // Use a new process group, so that a kill also reaches the child's descendants.
      detached: true,
    })
    this.process.stderr!.on('data', (chunk) => {
      this.#error = (this.#error + chunk).slice(-REASON_CHARACTERS)
    })
    runningChildren.add(this)
    // Ignore a broken pipe: `failure` reports why the process exited.
    this.process.stdin!.on('error', () => {})
    this.#ending = new Promise((resolve) => {
      this.process.on('error', (error) => resolve(error.message))
      this.process.on('close', (code, signal) => resolve(code ?? signal ?? 'nothing'))
    })
    void this.#ending.then(() => runningChildren.delete(this))
  }

  get id(): number {
    return this.process.pid ?? 0
  }

  get isRunning(): boolean {
    return this.process.pid !== undefined && this.process.exitCode === null && this.process.signalCode === null
  }

  /** Rejects when the process exits. */
  async failure(): Promise<never> {
    const end = await this.#ending
    throw new Error(`${this.name} ended with ${end}: ${this.#error.trim()}`)
  }

  /** Resolves if the process exits with 0, and rejects otherwise. */
  async ended(): Promise<void> {
    if ((await this.#ending) !== 0) await this.failure()
  }

  async kill(): Promise<void> {
    this.killGroup()
    await this.#ending
  }

  killGroup(): void {
    if (!this.isRunning) return
    try {
      process.kill(-this.id, this.#killSignal)
    } catch {
      // The process has just exited.
    }
  }
}

/** Starts a server and waits until it is ready. The caller must run `plan.before` first. */
export async function startServer(name: string, plan: ServerPlan, directory: string, port: number): Promise<Child> {
  const server = new Child(`the server of ${name}`, plan.command, directory)
  server.process.stdout!.resume()
  const failed = server.failure()
  failed.catch(() => {})
  const endMs = performance.now() + READY_MS_MAX
  const isReady = plan.isReady ?? acceptsConnections
  while (!(await Promise.race([isReady(port), failed]))) {
    if (performance.now() > endMs) {
      await server.kill()
      throw new Error(`the server of ${name} was not ready within ${READY_MS_MAX / 1000} s`)
    }
    await sleep(POLL_MS)
  }
  return server
}

export function acceptsConnections(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = createConnection(port, '127.0.0.1')
    const answer = (isReady: boolean): void => {
      socket.destroy()
      resolve(isReady)
    }
    socket.on('connect', () => answer(true))
    socket.on('error', () => answer(false))
  })
}

export function freePort(): Promise<number> {
  return new Promise((resolve, reject) => {
    const server = createServer()
    server.on('error', reject)
    server.listen(0, '127.0.0.1', () => {
      const { port } = server.address() as { port: number }
      server.close(() => resolve(port))
    })
  })
}
