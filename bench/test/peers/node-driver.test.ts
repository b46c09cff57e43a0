import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import type { Producer, WalrusHandle } from 'walrus-log'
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
  directory: join(home, 'driver'),
  topics: ['topic-0'],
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
  const driver = new Driver(engine, nodeDriver(engine), assignmentOf(parts))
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
  it.each([
    ['walrus', 'none'],
    ['walrus', 'each'],
    ['write-stream', 'none'],
    ['write-stream', 'each'],
  ] as const)('reads back every record that %s wrote with durability %s', async (engine, durability) => {
    const { written, replayed } = await run(engine, { durability, topics: ['topic-0', 'topic-1'], depth: 100 })
    expect(written.records).toEqual([500, 500])
    expect(replayed.records).toBe(1000)
  })

  it.each(['walrus', 'walrus-inline'])(
    'stores every record of a producer that waits for each ack: %s',
    async (engine) => {
      const { written, replayed } = await run(engine, { durability: 'each', depth: 1, recordsMax: 20 })
      expect(written.records).toEqual([20])
      expect(replayed.records).toBe(20)
    },
  )

  it.each(['walrus', 'walrus-inline', 'write-stream'])('deletes what the warm-up wrote: %s', async (engine) => {
    await run(engine, {})
    const names = readdirSync(join(home, 'driver'), { recursive: true, encoding: 'utf8' })
    expect(names.some((name) => name.includes('topic-0'))).toBe(true)
    expect(names.filter((name) => name.includes('warm'))).toEqual([])
  })
})

describe('the memory that is warmed for a run', () => {
  const bytesOf = (parts: Partial<Assignment>) =>
    payloadBytesMax({ payload: { least: 50, most: 150 } }, assignmentOf(parts))

  it("covers all producers' limits", () => {
    expect(bytesOf({ topics: ['a', 'b'], recordsMax: 1000 })).toBe(200_000)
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
