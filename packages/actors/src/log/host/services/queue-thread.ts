import {
  type AnswerMessage,
  answerCall,
  backoffMs,
  type CallMessage,
  Calls,
  decodeError,
  type EncodedError,
  type Remote,
  remoteOf,
  WalrusError,
} from '@walrus-log/core'
import { entryUrl } from '../../../runtime/entries.js'
import { KeepAlive } from '../../../runtime/lanes/doorbell.js'
import { type StartedThread, startThread } from '../../../runtime/threads/start-thread.js'
import { receiveWarnings } from '../../../runtime/threads/thread-warnings.js'
import { after } from '../../../runtime/timers.js'
import type { TopicPlace } from '../../client/place.js'
import { RelayPort } from '../../client/relay-port.js'
import { closedError } from '../../common/errors.js'
import type { RelayedRequest } from '../../queue/protocol/messages.js'
import type { LogHandle } from '../attach/log-handle.js'
import type { Attending, QueueHosting } from './host-queues.js'
import type { QueueHostCalls, QueueThreadCalls, QueueThreadData } from './queue-messages.js'

const RESTART_MS_MIN = 100
const RESTART_MS_MAX = 5000

/** The host's end of the thread that runs a plain log's queues. A thread that dies is started again, and all threads repeat their requests. */
export class QueueThread {
  readonly #host: QueueHosting
  readonly #handle: LogHandle
  readonly #methods: Remote<QueueHostCalls>
  readonly #calls = new Calls<QueueThreadCalls>((_to, call) => this.#thread?.postMessage(call))
  readonly #keepAlive = new KeepAlive()
  readonly #remote = remoteOf<QueueThreadCalls>((name, args) => {
    this.#keepAlive.hold()
    return this.#calls.ask(undefined, name, ...args).finally(() => this.#keepAlive.release())
  })
  /** Undefined between a death and the restart. */
  #thread: StartedThread | undefined
  /** Only a running thread is restarted. */
  #phase: 'starting' | 'running' | 'closing' = 'starting'
  #deaths = 0

  private constructor(host: QueueHosting, handle: LogHandle) {
    this.#host = host
    this.#handle = handle
    this.#methods = {
      open: host.open,
      trim: host.trim,
      onFailed: async (what: string, error: EncodedError) => host.onFailed(what, decodeError(error)),
    }
  }

  static async start(host: QueueHosting, handle: LogHandle): Promise<QueueThread> {
    const queues = new QueueThread(host, handle)
    const ready = queues.#remote.ready()
    void queues.#run()
    await ready
    queues.#phase = 'running'
    return queues
  }

  async #run(): Promise<void> {
    const error = await this.#runThread().catch((cause: Error) => cause)
    this.#thread = undefined
    if (this.#phase !== 'running') {
      const message = `the queues' thread has ended: ${error?.message}; remove the cause, and call again`
      return this.#calls.rejectAll(new WalrusError('RESOURCE_EXHAUSTED', message, { cause: error }))
    }
    this.#host.onFailed("the queues' thread", error!)
    after(backoffMs(this.#deaths++, RESTART_MS_MIN, RESTART_MS_MAX), () => {
      if (this.#phase === 'running') void this.#run()
    })
  }

  async #runThread(): Promise<Error | undefined> {
    const data: QueueThreadData = { handle: this.#handle, isRestart: this.#deaths > 0 }
    const thread = startThread(entryUrl('queues'), { name: 'walrus-queues', data })
    this.#thread = thread
    receiveWarnings(thread)
    thread.onMessage((message: CallMessage | AnswerMessage) => {
      if (message[0] === 'call') answerCall(this.#methods, message, (answer) => thread.postMessage(answer))
      else if (Array.isArray(message)) this.#calls.receive(message)
    })
    for (const call of this.#calls.open) thread.postMessage(call)
    return (await thread.ended).error
  }

  /** Call once the services in the host's thread have ended. */
  async takeOver(attending: readonly Attending[]): Promise<this> {
    await this.#remote.expect(attending.map(([{ worker }]) => worker))
    for (const [request, answer] of attending) answer(this.handle(request))
    return this
  }

  prepare(place: TopicPlace): Promise<void> {
    return this.#phase === 'closing' ? Promise.reject(closedError()) : this.#remote.prepare(place)
  }

  handle(request: RelayedRequest): Promise<unknown> {
    return RelayPort.forQueues(this.#host.client).queue(request)
  }

  threadEnded = (client: number): void => this.#tell('threadEnded', client)
  stopGranting = (): void => this.#tell('stopGranting')
  onFenced = (): void => this.#tell('onFenced')

  /** Does not keep the process alive. It fails only if the thread has ended for good. */
  #tell<Name extends keyof QueueThreadCalls>(name: Name, ...args: Parameters<QueueThreadCalls[Name]>): void {
    this.#calls.ask(undefined, name, ...args).catch(() => {})
  }

  /** If the thread has died, the next open of the log finds that the workers are gone. */
  async close(): Promise<void> {
    this.#phase = 'closing'
    const thread = this.#thread
    if (thread === undefined) return this.#calls.rejectAll(closedError())
    thread.ref()
    await this.#remote.stop().catch(() => {})
    await thread.terminate()
    this.#keepAlive.close()
  }
}
