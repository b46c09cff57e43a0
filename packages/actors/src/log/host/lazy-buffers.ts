import type { SharedMemory } from '../../runtime/memory/shared-memory.js'
import { Credit } from '../buffer/credit.js'
import type { BufferFill } from '../buffer/protocol.js'
import type { BufferWatch } from '../buffer/watch.js'
import type { TopicStats } from '../client/calls.js'
import type { TopicPlace } from '../client/place.js'
import type { Machine } from '../common/machine.js'

const RELOAD_MS = 1000

/** A host's part for topics with `bufferBytes`. It loads their code with the first one. */
export class LazyBuffers<Parts extends { watch: BufferWatch } = { watch: BufferWatch }> {
  /** Set once the parts are loaded. */
  watch: BufferWatch | undefined
  readonly #memory: SharedMemory
  readonly #machine: Machine
  readonly #load: () => Promise<Parts>
  #parts: Promise<Parts> | undefined

  constructor(memory: SharedMemory, machine: Machine, load: () => Promise<Parts>) {
    this.#memory = memory
    this.#machine = machine
    this.#load = load
  }

  async parts(): Promise<Parts> {
    this.#parts ??= this.#load()
    try {
      const parts = await this.#parts
      this.watch = parts.watch
      return parts
    } catch (error) {
      this.#parts = undefined
      throw error
    }
  }

  /**
   * Call when a topic has been opened or altered. A buffer's new partitions have no credit until the result resolves. It never rejects,
   * because the next append reports the failure. Undefined unless the topic is or was a buffer.
   */
  configure(place: TopicPlace): Promise<unknown> | undefined {
    const { bufferBytes } = place.config
    if (bufferBytes === undefined) return undefined
    const credits = place.partitions.map(({ slot }) => new Credit(this.#memory, slot))
    if (bufferBytes !== null) for (const credit of credits) credit.bytes ??= 0
    if (credits[0].bytes === undefined) return undefined
    return this.check(place).catch(() => {
      if (this.watch === undefined && this.#memory.isOpen) this.#machine.after(RELOAD_MS, () => this.configure(place))
    })
  }

  /** See `BufferWatch.check`. */
  async check(place: TopicPlace): Promise<BufferFill | null> {
    return (await this.parts()).watch.check(place)
  }

  /** Call it before the other statistics are taken, because it may trim the topic. */
  async stats(place: TopicPlace): Promise<Pick<TopicStats, 'buffer'>> {
    const buffer = place.config.bufferBytes ? await (await this.parts()).watch.stats(place) : undefined
    return buffer === undefined ? {} : { buffer }
  }
}
