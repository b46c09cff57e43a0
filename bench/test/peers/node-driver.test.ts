import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import type { Producer, WalrusHandle } from 'walrus-log'
import { syncEachSecond } from '../../dist/peers/node-driver/each-second.js'
import { engine as sonicBoom } from '../../dist/peers/node-driver/engines/sonic-boom.js'
import { loadWalrus, engine as walrus } from '../../dist/peers/node-driver/engines/walrus.js'
import { Expectation, Source } from '../../dist/peers/node-driver/source.js'
import { encodePayloads, makePayloads } from '../../dist/peers/payloads.js'
import { nodeDriver } from '../../dist/peers/peer/node-driver.js'
import { THIS_BUILD } from '../../dist/peers/peer/walrus-node.js'
import type { Assignment } from '../../dist/peers/protocol.js'
import { Driver } from '../../dist/peers/run/driver.js'
import { payloadBytesMax } from '../../dist/peers/run/measure.js'

const VALUES = makePayloads(1, { least: 20, most: 40 })

let home: string
beforeEach(() => {
  home = mkdtempSync(join(tmpdir(), 'walrus-bench-driver-'))
  mkdirSync(join(home, 'driver'))
  writeFileSync(join(home, 'payloads'), encodePayloads(VALUES))
})
afterEach(() => rmSync(home, { recursive: true, force: true }))

const assignmentOf = (parts: Partial<Assignment>): Assignment => ({
  kind: 'rate',
  loads: [],
  mostSeconds: 1,
  retainBytes: 0,
  recordsPerSecond: 0,
  written: [],
  directory: join(home, 'driver'),
  topics: ['topic-0'],
  topicsEach: 1,
  readers: 1,
  durability: 'none',
  depth: 10,
  // The run reaches `recordsMax` long before this time limit.
  seconds: 60,
  warmUpSeconds: 0.01,
  recordsMax: 500,
  payloads: join(home, 'payloads'),
  sampleMs: 100,
  address: '',
  packages: THIS_BUILD,
  ...parts,
})

/** Runs a driver process once, and returns its messages. */
async function run(engine: string, parts: Partial<Assignment>) {
  const driver = new Driver(engine, nodeDriver(engine), assignmentOf(parts), (words) => words)
  try {
    await driver.receive('ready')
    driver.order('write')
    const written = await driver.receive('written')
    driver.order('replay')
    const replayed = await driver.receive('replayed')
    await driver.end()
    return { written, replayed }
  } finally {
    await driver.child.kill()
  }
}

const sourceOf = (records: number): Source =>
  new Source(VALUES, 0, records, { words: new Int32Array(2), stopAt: 0, countAt: 1 })

describe('the Node driver', () => {
  it.each(['walrus', 'write-stream'])('lets each of several readers replay the whole topic: %s', async (engine) => {
    const { written, replayed } = await run(engine, { kind: 'readers', readers: 3 })
    expect(written.records).toEqual([500])
    expect(replayed.records).toBe(1500)
  })

  it.each(['none', 'each', 'second'] as const)(
    'reads back every record that the bare-writes engine wrote with durability %s',
    async (durability) => {
      const { written, replayed } = await run('bare-writes', { durability, depth: 1000, recordsMax: 5000 })
      expect(written.records[0]).toBeGreaterThanOrEqual(5000)
      expect([replayed.records]).toEqual(written.records)
    },
  )

  it.each(['walrus', 'walrus-inline'])(
    'stores every record of a producer that waits for each ack: %s',
    async (engine) => {
      const { written, replayed } = await run(engine, { durability: 'each', depth: 1, recordsMax: 20 })
      expect(written.records).toEqual([20])
      expect(replayed.records).toBe(20)
    },
  )

  it.each(['walrus', 'walrus-inline', 'write-stream'])(
    'has a latency for each record after the paced warm-up: %s',
    async (engine) => {
      // After a first record, the warm-up and each load get a third of `recordsMax`.
      const { written } = await run(engine, { kind: 'tail', loads: [50_000, 10_000], recordsMax: 301 })
      const counts = written.tails!.map(({ load, buckets }) => [load, buckets.reduce((sum, records) => sum + records)])
      expect(counts).toEqual([
        [50_000, 100],
        [10_000, 100],
      ])
    },
  )

  it.each(['walrus', 'walrus-inline', 'write-stream'])('deletes what the warm-up wrote: %s', async (engine) => {
    await run(engine, {})
    const names = readdirSync(join(home, 'driver'), { recursive: true, encoding: 'utf8' })
    expect(names.some((name) => name.includes('topic-0'))).toBe(true)
    expect(names.filter((name) => name.includes('warm'))).toEqual([])
  })

  it('writes to many topics round-robin, and sends one record to each before timing starts', async () => {
    const { written, replayed } = await run('walrus', { topicsEach: 7 })
    expect(written).toMatchObject({ records: [507], earlier: 7 })
    expect(replayed.records).toBe(507)
  })
})

describe('the memory that is warmed for a run', () => {
  const bytesOf = (parts: Partial<Assignment>) =>
    payloadBytesMax({ payload: { least: 50, most: 150 } }, assignmentOf(parts))

  it("covers all producers' limits", () => {
    expect(bytesOf({ topics: ['a', 'b'], recordsMax: 1000 })).toBe(200_000)
  })

  it('covers only what a paced run sends, including its warm-up', () => {
    expect(bytesOf({ kind: 'tail', loads: [50, 10], seconds: 2, warmUpSeconds: 1 })).toBe(17_000)
  })
})

/** Returns a function that reports the most records that this thread's producers have had in flight at once. */
async function watchProducers(shared: WalrusHandle): Promise<() => number> {
  const other = await (await (await loadWalrus(assignmentOf({}))).attach(shared)).topic<Uint8Array>('other')
  const producers = Object.getPrototypeOf(other.producer()) as Producer<Uint8Array>
  const { appendBatch } = producers
  let inFlight = 0
  let most = 0
  vi.spyOn(producers, 'appendBatch').mockImplementation(async function (this: typeof producers, values) {
    inFlight += values.length
    most = Math.max(most, inFlight)
    const acks = await appendBatch.call(this, values)
    inFlight -= values.length
    return acks
  })
  return () => most
}

describe('the Walrus engine', () => {
  afterEach(() => void vi.restoreAllMocks())

  it('respects the in-flight limit for synced writes, and loses no records', async () => {
    const assignment = assignmentOf({ durability: 'each' })
    const { shared, close } = await walrus.prepare!(assignment)
    const store = await walrus.open({ assignment, topic: 'topic-0', shared })
    const mostInFlight = await watchProducers(shared as WalrusHandle)
    // 95 records are nine and a half times the depth.
    await store.produce(sourceOf(95))
    expect(mostInFlight()).toBe(assignment.depth)
    const expectation = new Expectation(VALUES, 0, 'topic-0')
    await store.replay(expectation)
    expectation.end(95)
    await store.close()
    await close()
  })
})

describe('a producer that writes to many topics', () => {
  it('has its records verified topic by topic, in round-robin order', () => {
    const sent = sourceOf(600).takeMany(600)
    const expectation = new Expectation(VALUES, 0, 'topic-0')
    for (let topic = 0; topic < 300; topic++) {
      expectation.turnTo(topic, 300)
      expectation.take(sent[topic])
      expectation.take(sent[topic + 300])
    }
    expectation.end(600)
    expectation.turnTo(1, 300)
    expect(() => expectation.take(sent[0])).toThrow('differs from what was sent')
  })

  it('continues the payload sequence after the records that it sent earlier', () => {
    const sent = sourceOf(600).takeMany(600)
    const later = new Source(VALUES, 0, 300, { words: new Int32Array(2), stopAt: 0, countAt: 1 }, 300)
    expect(later.takeMany(300)).toEqual(sent.slice(300))
  })
})

/**
 * A fake of sonic-boom 5 that records its actions in `calls`. It writes once `minLength` bytes are buffered, or on a flush. A flush with a
 * callback also syncs.
 */
const SONIC_BOOM = `
const { appendFileSync } = require('node:fs')
const EventEmitter = require('node:events')
exports.calls = []
exports.SonicBoom = class extends EventEmitter {
  buffers = []
  length = 0
  isWriting = false
  constructor(options) {
    super()
    this.options = options
    appendFileSync(options.dest, '')
    setImmediate(() => this.emit('ready'))
  }
  write(value) {
    this.buffers.push(value)
    this.length += value.length
    if (!this.isWriting && this.length >= this.options.minLength) this.writeAll()
    return this.length < this.options.minLength
  }
  flush(callback) {
    if (callback) exports.calls.push('sync')
    if (!this.isWriting) this.writeAll()
    if (callback) this.once('drain', () => callback())
  }
  writeAll() {
    this.isWriting = true
    const bytes = Buffer.concat(this.buffers.splice(0))
    setImmediate(() => {
      appendFileSync(this.options.dest, bytes)
      this.length -= bytes.length
      this.emit('write', bytes.length)
      exports.calls.push(this.options.fsync ? 'write, sync' : 'write')
      this.isWriting = false
      this.emit('drain')
    })
  }
  end() {
    setImmediate(() => this.emit('close'))
  }
}
`

describe('the sonic-boom engine', () => {
  async function callsFor(parts: Partial<Assignment>): Promise<string[]> {
    const folder = join(home, 'node_modules/sonic-boom')
    mkdirSync(folder, { recursive: true })
    writeFileSync(join(folder, 'index.js'), SONIC_BOOM)
    writeFileSync(join(home, 'package.json'), '{}')
    const assignment = assignmentOf({ packages: home, ...parts })
    const store = await sonicBoom.open({ assignment, topic: 'topic-0', shared: undefined })
    await store.produce(sourceOf(30))
    const sent = Buffer.concat(sourceOf(30).takeMany(30))
    expect(readFileSync(join(assignment.directory, 'topic-0')).equals(sent)).toBe(true)
    await store.close()
    return createRequire(join(home, 'package.json'))('sonic-boom').calls
  }

  it('never syncs when the durability is none', async () => {
    expect(await callsFor({ durability: 'none' })).toEqual(['write'])
  })

  it('covers all records in flight with a single sync', async () => {
    expect(await callsFor({ durability: 'each', depth: 10 })).toEqual(['write, sync', 'write, sync', 'write, sync'])
  })
})

describe('syncEachSecond', () => {
  it('stops promptly with a final sync, even if the file was deleted', async () => {
    const path = join(home, 'some')
    writeFileSync(path, 'bytes')
    // The interval is so long that the test would time out if stopping waited for it to elapse.
    const end = await syncEachSecond([path], 3_600_000)
    rmSync(path)
    await expect(end()).resolves.toBeUndefined()
  })
})
