import { type StartedThread, startThread } from '@walrus-log/actors/internal/runtime/threads/start-thread.js'
import { type AnswerMessage, Calls, decodeError } from '@walrus-log/core'
import type { ServiceCalls, ServiceData, ServiceRunner } from './service.js'

/** Runs a service on its own thread. */
export class Thread<Request, Reply, Options> implements ServiceRunner<Request, Reply> {
  readonly #thread: StartedThread
  /** Each call carries its transfer list. */
  readonly #calls: Calls<ServiceCalls<Request, Reply>, ArrayBuffer[]>
  #failure: Error | undefined
  #isEnding = false

  /** `url` names a module that calls `serve`. */
  constructor(url: URL, data: ServiceData<Options>) {
    const thread = startThread(url, { name: 'walrus-ingest', data })
    thread.ref()
    this.#thread = thread
    this.#calls = new Calls((transfer, call) => thread.postMessage(call, transfer))
    thread.onMessage((answer: AnswerMessage) => this.#receive(answer))
    void thread.ended.then(({ reason, error }) => {
      if (reason !== 'exited') this.#fail(error!)
      else if (!this.#isEnding) this.#fail(new Error(`an ingest worker thread exited unexpectedly: ${error!.message}`))
    })
  }

  get pendingCount(): number {
    return this.#calls.count
  }

  async started(): Promise<Reply> {
    if (this.#failure) throw this.#failure
    return this.#calls.ask([], 'start')
  }

  async call(request: Request, transfer: ArrayBuffer[] = []): Promise<Reply> {
    if (this.#failure) throw this.#failure
    return this.#calls.ask(transfer, 'handle', request)
  }

  interrupt(): void {
    if (!this.#failure) this.#calls.ask([], 'interrupt').catch(() => {})
  }

  async end(): Promise<void> {
    this.#isEnding = true
    this.#calls.ask([], 'end').catch(() => {})
    await this.#thread.ended
  }

  async terminate(): Promise<void> {
    this.#isEnding = true
    await this.#thread.terminate()
  }

  /** A failed service sends no more replies, so one failure rejects all calls. */
  #receive(answer: AnswerMessage): void {
    if (answer[0] === 'failure') this.#fail(decodeError(answer[2]))
    else this.#calls.receive(answer)
  }

  #fail(error: Error): void {
    this.#failure ??= error
    this.#calls.rejectAll(this.#failure)
  }
}
