import type { ServiceRunner, StartedService } from './service.js'

/** Runs a service on the calling thread, for jobs that take less time than starting a thread. */
export class SameThread<Request, Reply> implements ServiceRunner<Request, Reply> {
  readonly #started: Promise<StartedService<Request, Reply>>
  #latest: Promise<unknown>
  #closed: Promise<void> | undefined
  pendingCount = 0

  constructor(start: () => Promise<StartedService<Request, Reply>>) {
    this.#started = start()
    this.#latest = this.#started
    this.#latest.catch(() => {})
  }

  async started(): Promise<Reply> {
    return (await this.#started).reply
  }

  async call(request: Request): Promise<Reply> {
    this.pendingCount++
    const answer = this.#latest.then(async () => (await (await this.#started).service.handle(request)).reply)
    this.#latest = answer
    try {
      return await answer
    } finally {
      this.pendingCount--
    }
  }

  interrupt(): void {
    this.#started.then(({ service }) => service.interrupt?.()).catch(() => {})
  }

  async end(): Promise<void> {
    await this.#latest
    await this.terminate()
  }

  terminate(): Promise<void> {
    this.#closed ??= this.#started.then(({ service }) => service.close()).catch(() => {})
    return this.#closed
  }
}
