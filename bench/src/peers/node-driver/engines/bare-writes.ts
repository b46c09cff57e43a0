import { closeSync, fdatasyncSync, openSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { VALUES } from '../../payloads.js'
import { syncEachSecond, syncNothing } from '../each-second.js'
import type { Engine } from '../engine.js'
import { replayPlainFile } from '../plain-file.js'
import type { Source } from '../source.js'

const WRITE_BYTES = 1024 * 1024

export const engine: Engine = {
  async open({ assignment, topic }) {
    const { durability, depth } = assignment
    const path = join(assignment.directory, topic)
    const file = openSync(path, 'a')
    const endSyncing = durability === 'second' ? await syncEachSecond([path]) : syncNothing

    function write(values: Uint8Array[]): void {
      for (const value of values) for (let at = 0; at < value.length; ) at += writeSync(file, value, at)
      if (durability === 'each') fdatasyncSync(file)
    }

    /** Fills one buffer with as many copies of the full set of values as the depth and `WRITE_BYTES` allow, and writes it repeatedly. */
    function produceRepeated(source: Source): void {
      const values = source.takeMany(VALUES)
      const once = Buffer.concat(values)
      write([once])
      if (values.length < VALUES) return
      const inFlight = durability === 'each' ? depth : Number.POSITIVE_INFINITY
      const times = Math.floor(Math.min(inFlight / VALUES, WRITE_BYTES / once.length))
      const bytes = Buffer.concat(Array.from({ length: times }, () => once))
      while (!source.isOver) {
        write([bytes])
        source.countRepeated(times * values.length, bytes.length)
      }
    }

    return {
      async produce(source) {
        if (depth >= VALUES) return produceRepeated(source)
        // Only large values reach this path. Writing them separately is cheaper than concatenating them.
        while (!source.isOver) write(source.takeMany(depth))
      },
      async send(values) {
        write(values)
      },
      async settled() {},
      replay: (expectation) => replayPlainFile(path, expectation),
      async close() {
        await endSyncing()
        closeSync(file)
      },
    }
  },
}
