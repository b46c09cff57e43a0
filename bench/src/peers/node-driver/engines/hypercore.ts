import { join } from 'node:path'
import type { Engine } from '../engine.js'
import { loadPackage } from '../package-loader.js'

interface Hypercore {
  ready(): Promise<void>
  append(values: Uint8Array[]): Promise<unknown>
  readonly length: number
  get(index: number): Promise<Uint8Array>
  close(): Promise<void>
}

/** Records requested concurrently. Hypercore's own read stream requests them one at a time. */
const READ_RECORDS = 1000

export const engine: Engine = {
  async open({ assignment, topic }) {
    const open = loadPackage<new (path: string) => Hypercore>(assignment.packages, 'hypercore')
    const core = new open(join(assignment.directory, topic))
    await core.ready()
    return {
      async produce(source) {
        while (!source.isOver) await core.append(source.takeMany(assignment.depth))
      },
      async send(values) {
        await core.append(values)
      },
      async settled() {},
      async replay(expectation) {
        for (let from = 0; from < core.length; from += READ_RECORDS) {
          const count = Math.min(READ_RECORDS, core.length - from)
          const values = await Promise.all(Array.from({ length: count }, (_, index) => core.get(from + index)))
          for (const value of values) expectation.take(value)
        }
      },
      close: () => core.close(),
    }
  },
}
