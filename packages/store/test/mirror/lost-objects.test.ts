// Objects that vanish from the bucket of a running mirror.

import { expect, test } from 'vitest'
import { MirroredHost, valuesOf, World } from './mirrored-host.js'

const VALUES = ['a', 'b', 'c', 'd', 'e'].map((letter) => letter.repeat(1800))
/** The duration of two sweeps with the host's `graceMs`. */
const SWEEPS_MS = 65_000

/** Starts a host on which segments 0 and 2 are settled, and segment 4 is open. */
async function started() {
  const world = new World()
  const host = await new MirroredHost(world).start()
  const [events] = host.log.topic('events', { segmentEntries: 4 })
  for (const value of VALUES) events.append(value)
  events.seal()
  await host.stored()
  await world.time.pass(5000)
  const [key] = world.bucket.keys('data/events/0/')
  const offloadable = () => host.mirror.offloadable('events', 0, [0])
  const types = () => host.events.map(({ type }) => type)
  return { world, host, events, key, offloadable, types }
}

/** Starts a host whose first segment is a stub. The stub's object is missing, and a reader has reported that. */
async function lost() {
  const scene = await started()
  const { world, host, events, key } = scene
  events.stub(host.mirror.settled('events', 0, [0])[0])
  const object = world.bucket.objects.get(key)!
  world.bucket.objects.delete(key)
  host.mirror.noteMissing(key)
  return { ...scene, object }
}

test('an emptied bucket is refilled from the disk, and the loss is reported', async () => {
  const { world, types } = await started()
  world.bucket.objects.clear()
  await world.time.pass(SWEEPS_MS)
  expect(valuesOf(await world.restore(), 'events')).toEqual(VALUES)
  expect(types()).toEqual(['store-failed', 'store-recovered'])
})

test('stored() waits for the repair of a known loss', async () => {
  const { world, host, key } = await started()
  world.bucket.objects.delete(key)
  host.mirror.noteMissing(key)
  await host.stored()
  expect(valuesOf(await world.restore(), 'events')).toEqual(VALUES)
})

test('a segment is offloaded only after a listing has confirmed that its objects exist', async () => {
  const { world, offloadable } = await started()
  const { list, get } = world.bucket.counts
  expect([offloadable(), offloadable()]).toEqual([[], []])
  await world.time.pass(100)
  expect(offloadable()).toHaveLength(1)
  expect(world.bucket.counts).toMatchObject({ list: list + 1, get })
  await world.time.pass(10_000)
  expect(offloadable()).toEqual([])
})

test('a segment whose object is lost stays on disk until it is uploaded again', async () => {
  const { world, key, offloadable } = await started()
  world.bucket.objects.delete(key)
  world.bucket.intercept = (call) => (call.method === 'put' && call.key === key ? 'failed' : undefined)
  for (let turn = 0; turn < 5; turn++) {
    expect(offloadable()).toEqual([])
    await world.time.pass(200)
  }
  world.bucket.intercept = undefined
  await world.time.pass(5000)
  expect(offloadable()).toHaveLength(1)
  expect(valuesOf(await world.restore(), 'events')).toEqual(VALUES)
})

test('if records are lost from both the bucket and the disk, their topic acknowledges nothing until the object is restored', async () => {
  const { world, host, events, key, object, types } = await lost()
  const [others] = host.log.topic('others')
  events.append('f')
  others.append('0')
  const message = expect.stringMatching(/Put the missing objects back, .* events\/0 before offset 2\./)
  await expect(host.stored()).rejects.toMatchObject({ code: 'SEGMENT_CORRUPT', file: key, message })
  await expect(host.stored('events')).rejects.toMatchObject({ file: key })
  await host.stored('others')
  expect([events.committed?.offset, others.committed?.offset]).toEqual([5, 1])

  world.bucket.objects.set(key, object)
  await world.time.pass(5000)
  expect(events.committed?.offset).toBe(6)
  expect(types()).toEqual(['store-failed', 'store-failed', 'store-recovered'])
  expect(valuesOf(await world.restore(), 'events')).toEqual([...VALUES, 'f'])
})

test('a loss from both the bucket and the disk is remembered after a restart, and is cleared once the records are trimmed', async () => {
  const { world, host, key } = await lost()
  await expect(host.close()).rejects.toMatchObject({ file: key })
  host.disk.restart()
  const next = await new MirroredHost(world, host.disk).start()
  await expect(next.stored()).rejects.toMatchObject({ file: key })
  next.log.topic('events')[0].trim(2)
  await next.stored()
  expect(valuesOf(await world.restore(), 'events')).toEqual(VALUES.slice(2))
  expect(next.writer.manifest.state.has('lost')).toBe(false)
})

test('a missing object that the log no longer needs is not reported', async () => {
  const { host, events, key, types } = await started()
  events.trim(2)
  await host.stored()
  host.mirror.noteMissing(key)
  await host.stored()
  expect(types()).toEqual([])
})
