import { compactPartition, compressSegment, encodeBatch, type FileSystem, loadState } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { Following } from '#store/opening/following.js'
import { below } from '../../../core/test/support/random.js'
import { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { DIRECTORY, GRACE_MS, numbered, OpeningWorld, PLACE } from '../support/opening-world.js'

async function follow(world: OpeningWorld, { everyMs = 1000, fs = new SimulatedDisk() as FileSystem } = {}) {
  const events: string[] = []
  const following = await world.time.run(
    Following.open({
      fs,
      directory: DIRECTORY,
      store: world.bucket.open({ name: 'reader' }),
      place: PLACE,
      clock: world.clock,
      everyMs,
      onFailed: () => events.push('failed'),
      onRecovered: () => events.push('recovered'),
    }),
  )
  const refresh = (): Promise<void> => world.time.run(following.refresh())
  return { following, refresh, events, fs, contents: () => world.contents(fs) }
}

test('an empty prefix is refused', async () => {
  await expect(follow(new OpeningWorld())).rejects.toThrow(
    /INVALID_ARGUMENT: there is no log at s3:\/\/bucket\/shop.*--cluster/,
  )
})

test('a reader sees appends, trims, deletions and takeovers, and never writes to the bucket', async () => {
  for (let seed = 1; seed <= 4; seed++) {
    const world = new OpeningWorld(seed)
    world.tuning = { checkpointCommits: 5 }
    world.bucket.onChange = (_key, _bytes, client) => expect(client).not.toBe('reader')
    let host = await world.host().open()
    const reader = await follow(world)
    const model: Record<string, string[]> = {}
    for (let step = 0; step < 25; step++) {
      const topic = ['a', 'b'][below(world.random, 2)]
      const choice = below(world.random, 8)
      if (choice === 0) {
        if (step % 2 === 0) await host.close()
        host.crash()
        host = await world.host().open()
      } else if (choice === 1 && topic in model) {
        host.delete(topic)
        delete model[topic]
        await world.time.pass(2)
      } else if (choice === 2 && topic in model) {
        model[topic] = model[topic].slice(-2)
        host.trim(topic, host.log(topic).offsetNext - model[topic].length)
      } else {
        const values = numbered(`${step}-`, 1 + below(world.random, 6))
        host.append(topic, values)
        model[topic] = [...(model[topic] ?? []), ...values]
      }
      await host.stored()
      await (step % 2 === 0 ? reader.refresh() : world.time.pass(2000))
      expect(reader.contents(), `seed ${seed}, step ${step}`).toEqual(model)
    }
  }
})

test('a reader sees a compaction and a compression', async () => {
  const world = new OpeningWorld()
  const host = await world.host().open()
  const log = host.log('t', { cleanup: 'compact' })
  for (const value of numbered('v', 17)) {
    const record = { key: Buffer.from('k'), value: Buffer.from(value) }
    log.appendBatch(
      encodeBatch([record], { producerId: 7, producerEpoch: 0, sequenceFirst: 0, timestampMs: 1 }).region,
      0,
    )
  }
  await host.stored()
  const reader = await follow(world)
  const { directory, openBaseOffset: openBase } = log
  compactPartition({ fs: host.disk, directory, openBase, deleteGraceMs: 0, nowMs: 1e6, isStopped: () => false })
  compressSegment(host.disk, directory, 12, 'lz4', () => false)
  host.changed('t')
  await host.stored()
  await reader.refresh()
  expect(reader.contents()).toEqual({ t: host.values('t') })
  expect(host.values('t').length).toBeLessThan(9)
})

test("the reader's directory shows a consistent cut at every step of an update", async () => {
  const world = new OpeningWorld()
  const host = await (await world.host().open()).append('effects', ['0']).stored()
  const disk = new SimulatedDisk()
  const reader = await follow(world, { everyMs: 1e9, fs: disk })
  host
    .append('causes', numbered('', 10, 1))
    .append('effects', numbered('', 10, 1))
    .trim('effects', 9)
  await host.stored()
  const seen = new Set<string>()
  const rename = disk.rename.bind(disk)
  disk.rename = (from, to) => {
    rename(from, to)
    const { causes = [], effects } = reader.contents()
    const isTrimmed = loadState(disk, `${DIRECTORY}/effects/0`).offsetFirst > 0
    seen.add(`${causes.length} ${effects.at(-1)} ${isTrimmed}`)
  }
  await reader.refresh()
  expect([...seen]).toEqual(['0 0 false', '10 10 false', '10 10 true'])
})

test('a refresh does not share a request that was sent before the refresh was called', async () => {
  const world = new OpeningWorld()
  const host = await world.host().open()
  const store = world.bucket.open()
  const get = store.get
  let release = (): void => {}
  let held: Promise<void> | undefined
  store.get = (key, options) => get(key, options).finally(() => held)
  const fs = new SimulatedDisk()
  const options = { fs, directory: DIRECTORY, store, place: PLACE, clock: world.clock, everyMs: 1e9 }
  const following = await world.time.run(Following.open({ ...options, onFailed() {}, onRecovered() {} }))
  held = new Promise((resolve) => {
    release = resolve
  })
  void following.refresh()
  await world.time.pass(100)
  await host.append('t', ['x']).stored()
  const later = following.refresh()
  release()
  await world.time.run(later)
  expect(world.contents(fs)).toEqual({ t: ['x'] })
})

test('a reader recovers after pausing for longer than the grace period', async () => {
  const world = new OpeningWorld()
  world.tuning = { checkpointCommits: 5 }
  const host = await (await world.host().open()).append('t', numbered('v', 6)).stored()
  const reader = await follow(world, { everyMs: 1e9 })
  await host.append('t', numbered('v', 5, 6)).stored()
  await world.time.pass(3 * GRACE_MS)
  expect(reader.contents).toThrow(/STORE_UNAVAILABLE/)
  await reader.refresh()
  expect(reader.contents()).toEqual({ t: numbered('v', 11) })
})

test('an outage fails a refresh and is reported once, and the reader recovers automatically', async () => {
  const world = new OpeningWorld()
  const host = await world.host().open()
  const reader = await follow(world)
  world.bucket.outage = 'transient'
  await expect(reader.refresh()).rejects.toMatchObject({ code: 'STORE_UNAVAILABLE' })
  await world.time.pass(5000)
  world.bucket.heal()
  await host.append('t', ['x']).stored()
  await world.time.pass(2000)
  expect([reader.contents(), reader.events]).toEqual([{ t: ['x'] }, ['failed', 'recovered']])
})

test('a store that fails immediately is not polled in a tight loop', async () => {
  const world = new OpeningWorld()
  await world.host().open()
  const reader = await follow(world)
  world.bucket.outage = 'credentials'
  const startMs = world.time.nowMs()
  for (let attempt = 0; attempt < 11; attempt++) await expect(reader.refresh()).rejects.toThrow(/credentials/)
  expect(world.time.nowMs() - startMs).toBeGreaterThan(2500)
})

test('an update that failed on a full disk is retried', async () => {
  const world = new OpeningWorld()
  const host = await world.host().open()
  const disk = new SimulatedDisk()
  const reader = await follow(world, { everyMs: 1e9, fs: disk })
  await host.append('t', numbered('v', 6)).stored()
  disk.bytesFree = 0
  await expect(reader.refresh()).rejects.toMatchObject({ code: 'ENOSPC' })
  disk.bytesFree = Number.POSITIVE_INFINITY
  await reader.refresh()
  expect(reader.contents()).toEqual({ t: numbered('v', 6) })
})
