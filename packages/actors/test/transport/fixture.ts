import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import type { Address } from '#actors/system/kernel/address.js'
import type { ControlMessage } from '#actors/system/kernel/contract.js'
import type { End } from '#actors/system/kernel/definition.js'
import { EventedLoop } from '#actors/system/threads/evented-loop.js'
import type { ActorMemory } from '#actors/system/transport/actor-memory.js'
import { LaneTransport } from '#actors/system/transport/lane-transport.js'
import {
  HEADER_THREADS_AT,
  THREAD_LIFE_AT,
  THREAD_RUNNING,
  THREAD_STATE_AT,
  threadAt,
} from '#actors/system/transport/layout.js'
import { refs } from '../workers/transport-refs.js'

/** A minimal kernel for this thread, which supports only tells and asks. */
export class StubKernel {
  readonly memory: ActorMemory
  readonly transport: LaneTransport
  readonly loop: EventedLoop
  readonly ended: { thread: number; end: End; deadLetters: number }[] = []
  readonly #asks = new Map<number, (value: unknown) => void>()
  #lastAsk = 0

  constructor(memory: ActorMemory, thread = 0) {
    this.memory = memory
    this.transport = new LaneTransport(
      memory,
      thread,
      {
        onMessage: ({ from, receipt, bytes }) => this.transport.begun(from, receipt, bytes),
        onControl: (_from: number, [ask, value]: ControlMessage) => {
          this.#asks.get(ask as number)?.(value)
          this.#asks.delete(ask as number)
          this.loop.unref()
        },
        onThreadEnded: (thread, end, deadLetters) => this.ended.push({ thread, end, deadLetters }),
      },
      refs,
    )
    this.loop = new EventedLoop(memory, this.transport, () => {})
  }

  async ask(to: Address, method: string, ...args: unknown[]): Promise<unknown> {
    const ask = ++this.#lastAsk
    const answer = new Promise((resolve) => this.#asks.set(ask, resolve))
    this.loop.ref()
    while (!this.transport.tell(to, method, args, ask)) await this.room(to)
    return answer
  }

  async tell(to: Address, method: string, ...args: unknown[]): Promise<void> {
    while (!this.transport.tell(to, method, args, 0)) await this.room(to)
  }

  room(to: Address): Promise<void> {
    this.loop.ref()
    return new Promise<void>((resolve) => this.transport.whenRoom(to, resolve)).finally(() => this.loop.unref())
  }
}

/** A simplified version of what thread 0 does when a thread starts. */
export function enterThread(memory: ActorMemory, thread: number): void {
  const at = threadAt(thread)
  memory.words[HEADER_THREADS_AT] = Math.max(memory.words[HEADER_THREADS_AT], thread + 1)
  Atomics.add(memory.words, at + THREAD_LIFE_AT, 1)
  Atomics.store(memory.words, at + THREAD_STATE_AT, THREAD_RUNNING)
}

export async function startPeer(memory: ActorMemory, thread: number): Promise<Worker> {
  enterThread(memory, thread)
  const peer = new Worker(new URL('../workers/transport-peer.js', import.meta.url), {
    workerData: { buffers: memory.buffers, thread },
  })
  await once(peer, 'message')
  return peer
}

export const addressOf = (thread: number, mailboxBytes = 64 * 1024): Address => ({
  thread,
  slot: 0,
  life: 1,
  mailboxBytes,
  parentThread: thread,
})
