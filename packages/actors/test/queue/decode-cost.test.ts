// Budgets for the bytes that a queue's service decodes. It runs on a log in memory, where its decoders can be counted.

import { expect, onTestFinished, test } from 'vitest'
import { Scanned } from '#actors/log/queue/service/queue-records.js'
import { Unpackr } from '#actors/runtime/messages/packr.js'
import { inputOf, JOB_BYTES, SHAPES } from './backlogs.js'
import { MIB, Script } from './script.js'

type ShapeName = keyof typeof SHAPES
type History = 'added' | 'restarted' | 'copied'

/** Counts the records of jobs, and all msgpack: headers, entries, and the grants that a worker unpacks. A spy would keep every call. */
function countDecoding(): { bytes: number } {
  const counted = { bytes: 0 }
  const [{ job }, { unpack }] = [Scanned.prototype, Unpackr.prototype]
  Scanned.prototype.job = function (isKept) {
    counted.bytes += this.parts.keyLength + this.parts.valueLength
    return job.call(this, isKept)
  }
  Unpackr.prototype.unpack = function (source, end) {
    counted.bytes += typeof end === 'number' ? end : source.length
    return unpack.call(this, source, end)
  }
  onTestFinished(() => {
    Scanned.prototype.job = job
    Unpackr.prototype.unpack = unpack
  })
  return counted
}

async function bytesPerStart(
  counted: { bytes: number },
  count: number,
  shape: ShapeName,
  history: History,
): Promise<number> {
  const world = new Script()
  world.delayMs = () => 0
  for (let from = 0; from < count; from += 1000) {
    const ids = Array.from({ length: 1000 }, (_, index) => from + index)
    world.add(...ids.map((id) => ({ id: `${id}`, input: inputOf(`${id}`), ...SHAPES[shape](id, count) })))
  }
  await world.counts()
  while (history === 'copied' && world.log.first < count) await world.litter(4 * MIB, MIB)
  if (history === 'restarted') world.crash()
  await world.counts()
  // With a worker, the service would have cached the first jobs before the count begins.
  world.beat()
  // The log in memory decodes each entry that it stores, which a real one does not.
  const addEntry = world.log.addEntry.bind(world.log)
  world.log.addEntry = (...args) => {
    const { bytes } = counted
    const batch = addEntry(...args)
    counted.bytes = bytes
    return batch
  }
  const before = counted.bytes
  for (let left = count; left > 0;) {
    const grants = await world.take({ parallel: 100 })
    await world.report(grants, 'done')
    left -= grants.length
  }
  expect([(await world.counts())[0], world.failures]).toEqual([0, []])
  return (counted.bytes - before) / count
}

test('a queue decodes about its own bytes for each job of a backlog that starts out of order', async () => {
  const bytes = await bytesPerStart(countDecoding(), 5000, 'mixed due times', 'added')
  expect(bytes).toBeGreaterThan(JOB_BYTES)
  expect(bytes).toBeLessThan(3 * JOB_BYTES)
})

test.each<[ShapeName, History]>([
  ...Object.keys(SHAPES)
    .slice(1)
    .map((shape): [ShapeName, History] => [shape as ShapeName, 'added']),
  ['mixed due times', 'restarted'],
  ['one tenant', 'copied'],
  ['mixed due times', 'copied'],
])('a backlog of any size decodes under three times the simplest: %s, %s', { tags: 'deep' }, async (shape, history) => {
  const counted = countDecoding()
  const simplest = await bytesPerStart(counted, 10_000, 'one tenant', 'added')
  const small = await bytesPerStart(counted, 10_000, shape, history)
  const large = await bytesPerStart(counted, 100_000, shape, history)
  expect(large).toBeLessThan(3 * simplest)
  // Ids are a digit longer.
  expect(large).toBeLessThan(1.2 * small)
})
