import { Walrus } from '@walrus-log/actors'
import { describe, expect, test, vi } from 'vitest'
import { notingProgram } from '../../../actors/test/system/noting-program.js'
import { memoryServer } from '../../../store/test/support/memory-server.js'
import { until } from '../nodes/node-processes.js'
import { appendNumbers, numbers, valuesOf } from '../support/numbers.js'
import { temporaryDirectory } from '../support/temporary.js'
import { kill, openShared, startSharer } from './sharers.js'

test("a stage's thread commits without the main thread, and once for each record through a takeover", async () => {
  const directory = temporaryDirectory()
  const owner = await startSharer(directory)
  const walrus = await openShared(directory)
  const [input, output] = await Promise.all(['in', 'out'].map((name) => walrus.topic<number>(name, { codec: 'json' })))
  const { url } = notingProgram(`
    let out
    export async function onStart({ walrus }) { out = await walrus.topic('out') }
    export default ({ value }, tx) => tx.append(out, value)`)
  const transact = vi.spyOn(input.parts.client.writableControl, 'transact')
  const consumer = input.consumer('g')
  const running = consumer.transform(url, { threads: 1 })
  await appendNumbers(input, 0, 100)
  await until('the output has begun', async () => (await valuesOf(output)).length > 0)
  await Promise.all([appendNumbers(input, 100, 200), kill(owner)])
  await until('the output is complete', async () => (await valuesOf(output)).length >= 200)
  expect(transact).not.toHaveBeenCalled()
  // The host's own commits show that the spy works.
  await walrus.transaction((transaction) => void transaction.append(output, 200))
  expect(transact).toHaveBeenCalledOnce()
  await Promise.all([consumer.close(), running])
  expect(await valuesOf(output)).toEqual(numbers(0, 201))
})

const RECORDS = 60
/** Only a failing test waits this long. */
const BLOCK_MS = 20_000
const [CALLS, IS_BLOCKED, IS_DONE] = [0, 1, 2]

/** The first call waits until the main thread is blocked, and the last one ends the block. */
const COUNTING = `
  let words, out
  export async function onStart({ walrus, args }) {
    words = new Int32Array(args)
    out = await walrus.topic('out')
  }
  function count() {
    const calls = Atomics.add(words, ${CALLS}, 1) + 1
    Atomics.wait(words, ${IS_BLOCKED}, 0)
    if (calls < ${RECORDS}) return
    Atomics.store(words, ${IS_DONE}, 1)
    Atomics.notify(words, ${IS_DONE})
  }`

/** Each needs many commits for its records. */
const STAGES = {
  transform: ['export default ({ value }, tx) => { count(); tx.append(out, value) }', { recordsMax: 2 }],
  each: ['export default () => count()', {}],
  eachBatch: [
    `let stored = []
     export const positions = () => stored
     export default (records, { positions }) => { records.forEach(count); stored = [...positions.values()] }`,
    { recordsMax: 2 },
  ],
} as const

/** Blocks this thread from the stage's first call until its last. Resolves to the stage's output. */
async function runBlocked(walrus: Walrus, kind: keyof typeof STAGES): Promise<number[]> {
  // A sink checks a compacted topic's tombstones before each batch.
  const input = await walrus.topic<number>('in', { codec: 'json', cleanup: 'compact' })
  const output = await walrus.topic<number>('out', { codec: 'json' })
  await Promise.all(numbers(0, RECORDS).map((value) => input.append(value, { key: String(value) })))
  const words = new Int32Array(new SharedArrayBuffer(12))
  const [source, options] = STAGES[kind]
  const consumer = input.consumer('g', kind === 'each' ? { checkpoint: 'each' } : {})
  const { url } = notingProgram(`${COUNTING}\n${source}`)
  const running = consumer[kind as 'each'](url, { ...options, threads: 1, args: words.buffer })
  await until('the stage has started', async () => Atomics.load(words, CALLS) > 0)
  Atomics.store(words, IS_BLOCKED, 1)
  Atomics.notify(words, IS_BLOCKED)
  Atomics.wait(words, IS_DONE, 0, BLOCK_MS)
  expect(Atomics.load(words, CALLS)).toBe(RECORDS)
  await until('all is committed', async () => (await input.describeGroup('g')).lag === 0)
  await Promise.all([consumer.close(), running])
  return valuesOf(output)
}

describe.for(['the owner', 'another process'])('while the main thread of %s is blocked', (who) => {
  test.for(['transform', 'each', 'eachBatch'] as const)('%s continues on its thread', async (kind) => {
    const directory = temporaryDirectory()
    if (who !== 'the owner') await startSharer(directory)
    const output = await runBlocked(await openShared(directory), kind)
    expect(output.toSorted((left, right) => left - right)).toEqual(kind === 'transform' ? numbers(0, RECORDS) : [])
  })
})

test('while the main thread of a plain log is blocked, each continues on its thread', async () => {
  await runBlocked(await openShared(temporaryDirectory(), { shared: false }), 'each')
})

test("a stage's thread waits for the bucket without the main thread", async () => {
  const server = await memoryServer()
  const walrus = await openShared(temporaryDirectory(), { store: { ...server.store, everyMs: 20 } })
  const input = await walrus.topic<number>('in', { codec: 'json', durability: 'store' })
  await appendNumbers(input, 0, 3)
  const { url, notes } = notingProgram('export default ({ value }) => note(value)')
  const stored = vi.spyOn(input.parts.client.storeControl, 'stored')
  const consumer = input.consumer('g', { checkpoint: 'each' })
  const running = consumer.each(url, { threads: 1 })
  await until('all is handled', async () => notes().length === 3)
  await Promise.all([consumer.close(), running])
  expect(stored).not.toHaveBeenCalled()
  await using bucket = await Walrus.open(server.store.url, { store: server.store, readOnly: true })
  expect(await (await bucket.topic('in')).describeGroup('g')).toMatchObject({ lag: 0 })
})
