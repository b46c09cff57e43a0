import { randomUUID } from 'node:crypto'
import { BroadcastChannel, type MessagePort, receiveMessageOnPort } from 'node:worker_threads'
import { decodeError, type StubExtent, WalrusError } from '@walrus-log/core'
import { type CacheLocation, type CacheMemory, CLOSED, RUNNING, SharedCache } from './block-cache.js'
import { type BlockSource, blockName } from './blocks.js'
import type { FetchOutcome } from './fetcher.js'
import { type Answer, fetchingChannel, post } from './messages.js'

/** How often a waiting reader checks that the fetching thread is still running. */
const CHECK_MS = 100
/** The delay before a retry while the cache is full of loading blocks. */
const BUSY_MS = 10
/** A last-resort timeout. The store client normally times out first, unless bytes keep trickling in or the fetching thread is stuck. */
const WAIT_MS_MAX = 120_000

/** The reader's side of the protocol in `messages.ts`. Its calls block the thread. */
export class ThreadBlockSource implements BlockSource {
  readonly #channel: string
  readonly #replyTo: string
  readonly #bell = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT))
  #serial = 0
  #cache: SharedCache | undefined
  /** The location of the block that was read last, so that reading it again needs no message. */
  #last: { name: string; place: CacheLocation } | undefined

  /** If `cache` is given, the fetching thread is already running, so `ReaderHello` is skipped. */
  constructor(channel: string, cache?: SharedCache) {
    this.#channel = channel
    this.#replyTo = `${channel}/${randomUUID()}`
    this.#cache = cache
  }

  read(block: StubExtent, from: number, target: Uint8Array, ahead: () => StubExtent[]): boolean {
    const name = blockName(block)
    for (;;) {
      const cache = this.#connect()
      if (this.#last?.name === name && cache.copy(this.#last.place, from, target)) return true
      const fetched = this.#ask<FetchOutcome>(fetchingChannel(this.#channel), { block, ahead: ahead() })
      if (fetched === 'missing') return false
      if (fetched === 'busy') Atomics.wait(this.#bell, 0, Atomics.load(this.#bell, 0), BUSY_MS)
      else this.#last = { name, place: fetched }
    }
  }

  drop(blocks: readonly StubExtent[]): void {
    this.#last = undefined
    post(fetchingChannel(this.#channel), { drop: blocks })
  }

  #connect(): SharedCache {
    if (this.#cache?.state === RUNNING) return this.#cache
    if (this.#cache?.state === CLOSED) throw closed()
    this.#cache = undefined
    this.#last = undefined
    this.#cache = new SharedCache(this.#ask<CacheMemory>(this.#channel, {}))
    return this.#cache
  }

  #ask<Value>(to: string, request: object): Value {
    const serial = ++this.#serial
    const answers = new BroadcastChannel(this.#replyTo)
    try {
      post(to, { ...request, replyTo: this.#replyTo, serial, bell: this.#bell })
      for (const untilMs = performance.now() + WAIT_MS_MAX; performance.now() < untilMs;) {
        const rung = Atomics.load(this.#bell, 0)
        const answer: Answer<Value> | undefined = receiveMessageOnPort(answers as unknown as MessagePort)?.message
        if (answer?.serial === serial) {
          if ('error' in answer) throw decodeError(answer.error)
          return answer.value
        }
        if (this.#cache?.state === CLOSED) throw closed()
        if (this.#cache !== undefined && this.#cache.state !== RUNNING) throw unavailable('has ended')
        if (answer === undefined) Atomics.wait(this.#bell, 0, rung, CHECK_MS)
      }
      throw unavailable(`has not answered for ${WAIT_MS_MAX / 1000} s`)
    } finally {
      answers.close()
    }
  }
}

export const closed = (): WalrusError => new WalrusError('CLOSED', 'the log is closed; open it again')

const unavailable = (what: string): WalrusError =>
  new WalrusError('STORE_UNAVAILABLE', `the thread that reads from the object store ${what}; read again`)
