import { BroadcastChannel, type MessagePort, receiveMessageOnPort } from 'node:worker_threads'
import { Region } from '@walrus-log/core'
import { LANE_LIFE_AT, LANE_PARTITION_AT, LANE_WRITTEN_AT, laneAt } from '../../runtime/memory/layout.js'
import type { SharedMemory } from '../../runtime/memory/shared-memory.js'
import { simulation } from '../../runtime/simulation.js'

/**
 * A batch that does not fit into the arena travels in its own buffer, in these steps:
 *
 *   producer: posts the buffer to the writer's channel, then publishes a reference to it in its lane
 *   writer: reads the reference, finds the posted buffer, writes it, releases the lane, and posts `done`
 *   host: keeps the buffer until `done`, and passes it to the restarted writer if the writer dies before that
 *
 * A message is in every listener's queue when `postMessage` returns, so a thread that sees the reference also finds the buffer.
 */
export interface LargeBatch {
  lane: number
  /** The incarnation of the lane's slot. */
  life: number
  /** The batch's number within the lane. */
  number: number
  memory: SharedArrayBuffer
}

type Post = LargeBatch | (Omit<LargeBatch, 'memory'> & { done: true })

function channelOf(memory: SharedMemory, writer: number): BroadcastChannel {
  return new BroadcastChannel(`walrus-large-batches-${memory.token}-${writer}`)
}

/** Posts a batch. The caller then publishes its reference, and must not touch the buffer again. */
export function postLargeBatch(memory: SharedMemory, writer: number, batch: LargeBatch): void {
  // Open the channel only for this message, because a channel that stays open without a listener would accumulate other threads' messages.
  const channel = channelOf(memory, writer)
  try {
    channel.postMessage(batch)
  } finally {
    channel.close()
  }
}

/**
 * One writer's large batches. The writer thread and the host each have their own instance.
 *
 * Invariant: `#held` contains each batch that was received and not reported `done`, unless its lane has moved past it.
 */
export class LargeBatches {
  readonly #memory: SharedMemory
  readonly #channel: BroadcastChannel
  #held: LargeBatch[]

  constructor(memory: SharedMemory, writer: number, held: readonly LargeBatch[] = []) {
    this.#memory = memory
    this.#channel = channelOf(memory, writer)
    this.#channel.unref()
    this.#held = [...held]
    simulation.onKill(() => this.close())
  }

  /** For the host: receives messages through the event loop, without keeping the process alive. */
  listen(): void {
    this.#channel.onmessage = (event) => {
      this.#receive((event as { data: Post }).data)
      this.#prune()
    }
    // Setting `onmessage` makes the channel keep the process alive again, so undo that.
    this.#channel.unref()
  }

  /** For the writer: returns the buffer of the batch that a lane entry refers to. */
  find(lane: number, life: number, number: number): Region | undefined {
    this.#receiveAll()
    const batch = this.#held.find((held) => held.lane === lane && held.life === life && held.number === number)
    return batch && new Region(batch.memory)
  }

  /** For the writer: reports that the batch has left its lane. */
  done(lane: number, life: number, number: number): void {
    const post: Post = { lane, life, number, done: true }
    this.#receive(post)
    this.#channel.postMessage(post)
  }

  /** For the writer: posts a partition's batches to its next writer. */
  passOn(slot: number, writer: number): void {
    for (const batch of this.#heldFor(slot)) postLargeBatch(this.#memory, writer, batch)
  }

  /** For the writer: drops the batches of a partition that belongs to another writer. */
  drop(slot: number): void {
    for (const { lane, life, number } of this.#heldFor(slot)) this.done(lane, life, number)
  }

  #heldFor(slot: number): LargeBatch[] {
    return this.held.filter(({ lane }) => this.#memory.words[laneAt(lane) + LANE_PARTITION_AT] === slot)
  }

  /** The batches to pass to a restarted writer. */
  get held(): readonly LargeBatch[] {
    this.#receiveAll()
    this.#prune()
    return this.#held
  }

  close(): void {
    this.#channel.close()
    this.#held = []
  }

  #receiveAll(): void {
    // `receiveMessageOnPort` also accepts a `BroadcastChannel`, but the types of the oldest supported Node do not say so.
    const port = this.#channel as unknown as MessagePort
    for (let got = receiveMessageOnPort(port); got; got = receiveMessageOnPort(port)) {
      this.#receive(got.message as Post)
    }
  }

  #receive(post: Post): void {
    if ('memory' in post) this.#held.push(post)
    else {
      const { lane, life, number } = post
      this.#held = this.#held.filter((held) => held.lane !== lane || held.life !== life || held.number !== number)
    }
  }

  /** Drops batches that were written but never reported `done`, and batches whose producer never published the reference. */
  #prune(): void {
    const { words } = this.#memory
    this.#held = this.#held.filter(({ lane, life, number }) => {
      const at = laneAt(lane)
      return words[at + LANE_LIFE_AT] === life && ((Atomics.load(words, at + LANE_WRITTEN_AT) - number) | 0) <= 0
    })
  }
}
