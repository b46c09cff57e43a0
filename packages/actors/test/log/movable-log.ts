import { vi } from 'vitest'
import type { OpenOptions, Walrus } from '#actors/index.js'
import { WriterSet } from '#actors/log/host/writable/writer-set.js'
import type { SupervisedWriter } from '#actors/log/write/supervised-writer.js'
import { Walrus as Unbundled } from '#actors/walrus/walrus.js'
import { openLog } from './fixture.js'

/** A log whose partitions move between writers when the test says so, whatever their load. */
export class MovableLog {
  readonly walrus: Walrus
  readonly writers: WriterSet
  /** The number of partitions that have moved. */
  moves = 0

  private constructor(walrus: Walrus, writers: WriterSet) {
    this.walrus = walrus
    this.writers = writers
  }

  /** Starts `writerThreadsMax` writers, by default two, but only when a partition moves to them. */
  static async open(directory?: string, options: OpenOptions = {}): Promise<MovableLog> {
    const walrus = await openLog(directory, { writerThreadsMax: 2, ...options }, Unbundled as never)
    const chosen = vi.spyOn(WriterSet.prototype, 'choose')
    await walrus.topic('first')
    const writers = chosen.mock.contexts[0] as WriterSet
    chosen.mockRestore()
    await walrus.deleteTopic('first')
    return new MovableLog(walrus, writers)
  }

  /** Finds a partition such as `'trips/0'`. */
  find(name: string): { slot: number; writer: SupervisedWriter } {
    for (const writer of this.writers.all)
      for (const { slot, topic, partition } of writer.assignments.values())
        if (`${topic}/${partition}` === name) return { slot, writer }
    throw new Error(`${name} is not open`)
  }

  /** Resolves to whether the partition has moved. */
  async move(name: string, to: number): Promise<boolean> {
    const { slot, writer } = this.find(name)
    return (await this.#move([slot], writer, to)) === 1
  }

  async #move(slots: number[], from: SupervisedWriter, to: number): Promise<number> {
    const { writers } = this
    while (writers.all.length <= to) writers.start()
    const count = await writers.move(slots, from, writers.all[to])
    this.moves += count
    return count
  }

  /** Passes all partitions, also those of internal topics, round `writerCount` writers until `work` has settled. */
  async moveDuring<Result>(work: Promise<Result>, writerCount = 2): Promise<Result> {
    let isOver = false
    const mover = async (): Promise<void> => {
      while (!isOver) {
        const turn = new Promise((resolve) => setImmediate(resolve))
        const from = [...this.writers.all]
        await Promise.all(
          from.map((one) => this.#move([...one.assignments.keys()], one, (one.writer + 1) % writerCount)),
        )
        await turn
      }
    }
    const moving = mover()
    try {
      return await work
    } finally {
      isOver = true
      await moving
    }
  }
}
