import { KeepAlive } from '../../runtime/lanes/doorbell.js'
import { YoungMap } from '../../runtime/young-map.js'
import type { DistantPartition } from '../forward/protocol/destination.js'
import type { RelayReply, RelayRequest } from '../forward/protocol/relay.js'
import type { QueueRequest } from '../queue/protocol/messages.js'
import type { ScheduleTarget } from '../schedule/protocol.js'
import { pack, unpack } from '../values/msgpack.js'
import * as frames from './frames.js'

/** Other requests are rare, or would have to tell their callers of a repeat. */
const DIRECT_OPS: readonly string[] = ['take', 'report', 'save', 'areNew', 'get', 'result']

const NEW_JOBS_MAX = 256

interface DirectCall {
  /** Undefined for a request to a relay, which is never repeated. */
  request: QueueRequest | undefined
  resolve(answer: unknown): void
  /** The pieces of the answer so far. */
  pieces: Uint8Array[] | undefined
}

/** The requests that wait for the owner's answer on a direct connection. After any failure, the forwarding thread repeats those to queues. */
export class DirectCalls {
  /** How many of them need pings. A take may wait for ever. */
  awaited = 0
  readonly #output: frames.FrameWriter
  readonly #forward: (request: QueueRequest) => Promise<unknown>
  readonly #calls = new YoungMap<number, DirectCall>()
  /** The connection does not keep the process alive. */
  readonly #keepAlive = new KeepAlive()
  /** The offsets that recent acknowledgements have called new jobs. */
  readonly #newJobs = new Map<number, ScheduleTarget>()
  #ids = 0

  constructor(output: frames.FrameWriter, forward: (request: QueueRequest) => Promise<unknown>) {
    this.#output = output
    this.#forward = forward
  }

  /** Returns undefined if the request must go through the forwarding thread. A worker's first take does, because that registers the process. */
  maybeCall(request: QueueRequest): Promise<unknown> | undefined {
    if (!DIRECT_OPS.includes(request.op) || (request.op === 'take' && request.sequence <= 1)) return undefined
    if (request.op === 'areNew' && this.#areKnownNew(request)) return Promise.resolve(request.offsets.map(() => true))
    const bytes = pack(request, 'request')
    if (bytes.length > frames.BATCH_BYTES_MAX) return undefined
    this.#output.call(++this.#ids, bytes)
    if (request.op !== 'take' && this.awaited++ === 0) this.#keepAlive.hold()
    return new Promise((resolve) => this.#calls.set(this.#ids, { request, resolve, pieces: undefined }))
  }

  relay(partition: DistantPartition, request: RelayRequest): Promise<RelayReply> {
    this.#output.call(++this.#ids, pack(request, 'request'), partition)
    return new Promise((resolve) => this.#calls.set(this.#ids, { request: undefined, resolve, pieces: undefined }))
  }

  noteNewJobs(queue: ScheduleTarget, offset: number, count: number): void {
    // Jobs without an id are never asked about.
    if (this.#newJobs.size >= NEW_JOBS_MAX) this.#newJobs.clear()
    for (let at = offset; at < offset + count; at++) this.#newJobs.set(at, queue)
  }

  #areKnownNew({ topic, createdMs, offsets }: QueueRequest<'areNew'>): boolean {
    const isKnown = (offset: number): boolean => {
      const queue = this.#newJobs.get(offset)
      return queue?.topic === topic && queue.createdMs === createdMs
    }
    return offsets.length > 0 && offsets.every(isKnown)
  }

  onAnswer({ id, flag, batches: payload }: frames.FrameItems): void {
    const call = this.#calls.get(id)!
    if (flag === frames.ANSWER_CONTINUES) {
      call.pieces ??= []
      return void call.pieces.push(Buffer.from(payload))
    }
    this.#calls.delete(id)
    if (call.request !== undefined && call.request.op !== 'take' && --this.awaited === 0) this.#keepAlive.release()
    if (flag === frames.ANSWER_FAILED) this.#fail(call)
    else call.resolve(unpack(call.pieces === undefined ? payload : Buffer.concat([...call.pieces, payload])))
  }

  onDisconnected(): void {
    const calls = [...this.#calls.values()]
    this.#calls.clear()
    this.#newJobs.clear()
    if (this.awaited > 0) this.#keepAlive.release()
    this.#keepAlive.close()
    this.awaited = 0
    for (const call of calls) this.#fail(call)
  }

  #fail({ request, resolve }: DirectCall): void {
    resolve(request === undefined ? null : this.#forward(request))
  }
}
