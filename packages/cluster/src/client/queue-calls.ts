import { isQueueChange, type QueueRequest } from '@walrus-log/actors/internal/log/queue/protocol/messages.js'
import type { Clock, Remote, Timer } from '@walrus-log/core'
import { SESSION_TIMEOUT_MS } from '../groups/session-timeout.js'
import { type NodeCalls, POLLS_MAX } from '../net/calls/node-calls.js'
import type { Hello } from '../net/wire/messages.js'
import type { PartitionRef } from './leader-cache.js'
import type { Via } from './node-connections.js'

/** A queue's service holds a `result` for less than this. */
const RESULT_MS = 6000
/** How many waits for results are sent although their node may stop reading. More could block the reports that they wait for. */
const RESULTS_MAX = 4096
/** The pause between the probes of a connection on which takes wait. */
const PROBE_MS = 5000

type Attempt = (leader: Remote<NodeCalls>, key: string, via: Via) => Promise<unknown>
type Send = (leader: Remote<NodeCalls>, via: Via) => Promise<unknown>

/** The takes that wait on one connection. */
interface Takes {
  count: number
  /** Set until the next probe has been answered. */
  probe: Timer | undefined
}

type CallLeader = (
  partition: PartitionRef,
  call: Attempt,
  options: { what: string; isChange: boolean; timeoutMs: number },
  isLoad: boolean,
) => Promise<unknown>

/** Sends the requests of queues to their leaders. A worker's polls have no time limit: they move on if the lease does, or their connection is silent. */
export class QueueCalls {
  readonly #clock: Pick<Clock, 'after'>
  readonly #callLeader: CallLeader
  readonly #timeoutMs: number
  /** The takes, heartbeats and waits for results that are still wanted, with the ids of their workers or callers. */
  readonly #polls = new Map<QueueRequest, number>()
  /** By the greeting of their connection. */
  readonly #takes = new WeakMap<Hello, Takes>()
  #results = 0
  /** The waits for results beyond `RESULTS_MAX`, in order. */
  readonly #turns = new Set<() => void>()

  constructor(clock: Pick<Clock, 'after'>, callLeader: CallLeader, timeoutMs: number) {
    this.#clock = clock
    this.#callLeader = callLeader
    this.#timeoutMs = timeoutMs
  }

  ask(request: QueueRequest): Promise<unknown> {
    switch (request.op) {
      case 'take':
      case 'beat':
        this.#polls.set(request, request.worker)
        return this.#poll(request, Number.POSITIVE_INFINITY, null, (leader, via) => {
          const answer = leader.queue({ ...request, port: via.port })
          return request.op === 'take' ? this.#probing(leader, via, answer) : answer
        }).finally(() => this.#polls.delete(request))
      case 'result':
        this.#polls.set(request, request.caller)
        return this.#awaitResult(request).finally(() => this.#polls.delete(request))
      case 'leave':
      case 'forget':
        this.#endPolls(request.op === 'leave' ? request.worker : request.caller)
        // Waiting longer is pointless, because the service then removes a silent worker, and ends a wait.
        return this.#send(request, Math.min(SESSION_TIMEOUT_MS, this.#timeoutMs))
      default:
        return this.#send(request, this.#timeoutMs)
    }
  }

  /** They must not be repeated: a later service would not know that the worker has left, and would give it jobs. */
  #endPolls(id: number): void {
    for (const [request, sender] of this.#polls) if (sender === id) this.#polls.delete(request)
  }

  /** Pings use the other connection, so nothing else notices if only this one stalls. A probe that times out resets it, and the takes are repeated. */
  async #probing(leader: Remote<NodeCalls>, { greeting }: Via, answer: Promise<unknown>): Promise<unknown> {
    const takes = this.#takes.get(greeting) ?? { count: 0, probe: undefined }
    this.#takes.set(greeting, takes)
    const probeLater = (): void => {
      takes.probe = undefined
      if (takes.count === 0) return
      takes.probe = this.#clock.after(PROBE_MS, () =>
        takes.count === 0 ? probeLater() : void leader.probe().then(probeLater, probeLater),
      )
    }
    takes.count++
    if (takes.probe === undefined) probeLater()
    try {
      return await answer
    } finally {
      takes.count--
    }
  }

  async #awaitResult(request: QueueRequest): Promise<unknown> {
    const timeoutMs = this.#timeoutMs + RESULT_MS
    const poll = (): Promise<unknown> => this.#poll(request, timeoutMs, 'again', (leader) => leader.queue(request))
    if (this.#polls.size <= POLLS_MAX) return poll()
    if (this.#results < RESULTS_MAX) this.#results++
    else await new Promise<void>((resolve) => this.#turns.add(resolve))
    try {
      return await poll()
    } finally {
      const [next] = this.#turns
      if (this.#turns.delete(next)) next()
      else this.#results--
    }
  }

  /** Resolves to `ended` if the poll is no longer wanted. */
  #poll(request: QueueRequest, timeoutMs: number, ended: unknown, send: Send): Promise<unknown> {
    return this.#send(request, timeoutMs, async (leader, via) => (this.#polls.has(request) ? send(leader, via) : ended))
  }

  #send(
    request: QueueRequest,
    timeoutMs: number,
    send: Send = async (leader) => leader.queue(request),
  ): Promise<unknown> {
    const { op, topic, createdMs } = request
    const options = { what: `a call of queue ${topic}`, isChange: isQueueChange(request), timeoutMs }
    const attempt: Attempt = (leader, _key, via) => send(leader, via)
    // A heartbeat must not wait behind records.
    return this.#callLeader({ topic, createdMs, partition: 0 }, attempt, options, op !== 'beat')
  }
}
