import path from 'node:path'
import {
  CURSOR_TOPIC,
  indexFileName,
  producersFileName,
  publishFile,
  readWholeFile,
  SCHEDULE_TOPIC,
  STAGING_TOPIC,
  segmentFileName,
} from '@walrus-log/core'
import { describe, expect, test } from 'vitest'
import { EVERY_MS, MirroredHost, restore, valuesOf, World } from './mirrored-host.js'
import { DIRECTORY, type SimulatedPartition } from './simulated-log.js'

async function started(): Promise<{ world: World; host: MirroredHost }> {
  const world = new World()
  return { world, host: await new MirroredHost(world).start() }
}

const numbers = (from: number, to: number): string[] => Array.from({ length: to - from }, (_, at) => `${from + at}`)

function appendEach(partition: SimulatedPartition, values: readonly string[]): void {
  for (const value of values) partition.append(value)
  partition.seal()
}

function put(partition: SimulatedPartition, key: string, value: string | null): void {
  partition.write([{ key, value }])
  partition.acknowledge()
  partition.seal()
}

function flip(host: MirroredHost, { directory }: SimulatedPartition, name: string, position: number): void {
  const file = host.disk.open(path.join(directory, name), 'write')
  const byte = new Uint8Array(1)
  file.read(byte, 0, 1, position)
  file.write(Uint8Array.of(byte[0] ^ 1), 0, 1, position)
  file.sync()
}

/** Runs `action` before the mirror's first disk call that matches `isDue`. */
function once(host: MirroredHost, isDue: (call: string, file: string) => boolean, action: () => void): void {
  host.beforeCall = (call, file) => {
    if (!isDue(call, file)) return
    host.beforeCall = () => {}
    action()
  }
}

function beforePoint(host: MirroredHost, count: number, action: () => void): void {
  let left = count
  host.log.beforePoint = () => {
    if (--left === 0) action()
  }
}

async function reopened(world: World, host: MirroredHost): Promise<MirroredHost> {
  host.mirror.abort()
  host.disk.restart()
  return new MirroredHost(world, host.disk).start()
}

describe('a cut', () => {
  test('includes the cause of each effect, even if both are appended while the cut is reading partition ends', async () => {
    const { world, host } = await started()
    const [causes, effects] = host.log.topic('events', { partitions: 2 })
    await host.stored()
    beforePoint(host, 2, () => {
      causes.append('cause')
      effects.append('effect')
    })
    await host.stored()
    const restored = await world.restore()
    expect([valuesOf(restored, 'events', 0), valuesOf(restored, 'events', 1)]).toEqual([['cause'], ['effect']])
  })

  test('includes a cause in a topic that is opened during the cut', async () => {
    const { world, host } = await started()
    const [effects] = host.log.topic('effects')
    await host.stored()
    beforePoint(host, 1, () => {
      host.log.topic('causes')[0].append('cause')
      effects.append('effect')
    })
    await host.stored()
    const restored = await world.restore()
    expect([valuesOf(restored, 'causes'), valuesOf(restored, 'effects')]).toEqual([['cause'], ['effect']])
  })

  test('excludes a compaction that depends on later records', async () => {
    const { world, host } = await started()
    const [states] = host.log.topic('states', { cleanup: 'compact', segmentEntries: 1 })
    put(states, 'a', '1')
    await host.stored()
    put(states, 'b', '1')
    put(states, 'c', '1')
    once(
      host,
      (call) => call === 'list',
      () => {
        for (const key of ['b', 'd', 'e', 'f']) put(states, key, '2')
        states.compact()
      },
    )
    await host.stored()
    const { records } = (await world.restore()).get('states')!.partitions[0]
    expect(records.map(({ key, value }) => `${key}${value}`)).toEqual(['a1', 'c1', 'b2', 'd2', 'e2', 'f2'])
  })

  // Segments of one record are emptied, and so merged. Those of two are rewritten.
  test.each([
    [1, ['b', 'c', 'd']],
    [2, ['beside 1', 'beside null', 'b', 'c', 'd']],
  ])('never includes a deleted value without its tombstone (segments of %i)', async (segmentEntries, kept) => {
    const { world, host } = await started()
    const [states] = host.log.topic('states', { cleanup: 'compact', segmentEntries })
    for (const value of ['1', null]) {
      put(states, 'a', value)
      if (segmentEntries === 2) put(states, `beside ${value}`, '1')
    }
    for (const key of ['b', 'c', 'd']) put(states, key, '1')
    await host.stored()
    states.compact()
    // Notify the mirror only of the segment with the tombstone, as would happen if it read its notices in the middle of a compaction.
    host.log.notices.splice(0, Infinity, {
      type: 'partition',
      topic: 'states',
      partition: 0,
      rewritten: segmentEntries,
    })
    await host.stored()
    const { records } = (await world.restore()).get('states')!.partitions[0]
    expect(records.map(({ key }) => key)).toEqual(kept)
  })

  test('excludes records that are written but not acknowledged', async () => {
    const { world, host } = await started()
    const [events] = host.log.topic('events', { segmentEntries: 2 })
    events.append('0')
    for (const value of numbers(1, 4)) events.write([{ key: null, value }])
    events.seal()
    events.log.fillAhead()
    await host.stored()
    expect(valuesOf(await world.restore(), 'events')).toEqual(['0'])
    expect(events.committed).toEqual(events.point)
  })

  test('stays correct after the writer removes segments and undoes a seal because a write failed', async () => {
    const { world, host } = await started()
    const [events] = host.log.topic('events', { segmentEntries: 4 })
    events.append('0')
    for (const value of numbers(1, 10)) events.write([{ key: null, value }])
    events.seal()
    await host.stored()
    events.discard()
    events.append('a')
    await host.stored()
    expect(valuesOf(await world.restore(), 'events')).toEqual(['0', 'a'])
  })

  test("includes a batch that is larger than the verifier's window", async () => {
    const world = new World()
    const host = await new MirroredHost(world).start('host', { dataBytes: 400_000 })
    const values = ['first', 'x'.repeat(1_200_000), 'last']
    appendEach(host.log.topic('events', { segmentBytes: 2_000_000 })[0], values)
    await host.stored()
    const lengths = valuesOf(await world.restore(), 'events')?.map((value) => value?.length)
    expect(lengths).toEqual(values.map(({ length }) => length))
  })

  test("includes a topic's auxiliary files along with its next records, and on close", async () => {
    const { host } = await started()
    const [events] = host.log.topic('events')
    await host.stored()
    await host.stored()
    publishFile(host.disk, path.join(DIRECTORY, 'events'), 'ingest.json', Buffer.from('"begun"'))
    events.append('0')
    await host.stored()
    expect(host.writer.manifest.state.get('events/ingest.json')).toBe('"begun"')
    await host.stored()
    publishFile(host.disk, path.join(DIRECTORY, 'events'), 'ingest.json', Buffer.from('"done"'))
    await host.close()
    expect(host.writer.manifest.state.get('events/ingest.json')).toBe('"done"')
  })

  test('replaces a topic that was deleted and recreated', async () => {
    const { world, host } = await started()
    for (const partition of host.log.topic('events', { partitions: 2, segmentEntries: 1 }))
      appendEach(partition, ['a', 'b'])
    await host.stored()
    host.log.deleteTopic('events')
    host.log.topic('events')[0].append('new')
    await host.stored()
    expect(valuesOf(await world.restore(), 'events')).toEqual(['new'])
    expect([...host.writer.manifest.partitions.keys()]).toEqual(['events/0'])
  })

  test('restarts if a topic is deleted while its settings are read', async () => {
    const { world, host } = await started()
    host.log.topic('events')
    let reads = 0
    once(
      host,
      (_, file) => file.endsWith('topic.json') && ++reads === 2,
      () => host.log.deleteTopic('events'),
    )
    await host.stored()
    expect([reads, host.events, (await world.restore()).size]).toEqual([2, [], 0])
  })

  test('reads no files if the log is idle, and its disk accesses do not grow with the number of segments and topics', async () => {
    const callsOfRounds = async (size: number): Promise<number[]> => {
      const { world, host } = await started()
      for (let topic = 0; topic < size; topic++) host.log.topic(`idle${topic}`)[0].append('0')
      const [events] = host.log.topic('events', { segmentEntries: 2 })
      appendEach(events, numbers(0, 2 * size + 1))
      await world.time.pass(8000)
      const before = host.counts.calls
      await host.stored()
      const idle = host.counts.calls - before
      events.append('next')
      await host.stored()
      return [idle, host.counts.calls - before]
    }
    const [small, large] = [await callsOfRounds(1), await callsOfRounds(20)]
    expect(large).toEqual(small)
    expect(small[0]).toBe(0)
  })
})

describe('damage on the disk', () => {
  test('is reported, and the damaged batches are not uploaded', async () => {
    const { world, host } = await started()
    const [events] = host.log.topic('events')
    events.append('good')
    await host.stored()
    events.append('bad')
    flip(host, events, segmentFileName(0), events.point.position - 6)
    await expect(host.stored()).rejects.toMatchObject({ code: 'SEGMENT_CORRUPT', offset: 1 })
    await world.time.pass(5000)
    expect(host.events).toMatchObject([{ type: 'store-failed', error: { code: 'SEGMENT_CORRUPT' } }])
    expect(host.lag.seconds).toBeGreaterThan(3)
    expect(host.counts.openFiles).toBe(0)
    expect(valuesOf(await world.restore(), 'events')).toEqual(['good'])
    flip(host, events, segmentFileName(0), events.point.position - 6)
    await world.time.pass(2000)
    expect(host.events.at(-1)).toEqual({ type: 'store-recovered' })
    expect(valuesOf(await world.restore(), 'events')).toEqual(['good', 'bad'])
  })

  test('blocks only the affected topic, which the next host reports as incomplete', async () => {
    const { world, host } = await started()
    const [[events], [states], [others]] = ['events', 'events.states', 'others'].map((name) => host.log.topic(name))
    for (const partition of [events, states, others]) partition.append('before')
    await host.stored()
    for (const partition of [events, states, others]) partition.append('after')
    flip(host, events, segmentFileName(0), events.point.position - 6)
    await host.stored('others')
    for (const topic of ['events', 'events.states', undefined])
      await expect(host.stored(topic)).rejects.toMatchObject({ code: 'SEGMENT_CORRUPT' })
    expect([events, states, others].map(({ committed }) => committed?.offset)).toEqual([1, 1, 2])
    const restored = await world.restore()
    expect([...restored.keys()].map((name) => valuesOf(restored, name)?.length)).toEqual([1, 1, 2])
    expect(host.events.map(({ type }) => type)).toEqual(['store-failed'])
    await expect(host.close()).rejects.toMatchObject({ code: 'SEGMENT_CORRUPT' })

    const next = await new MirroredHost(world).start('next')
    expect(next.openingEvents).toMatchObject([
      { type: 'store-takeover' },
      { type: 'store-incomplete', topics: ['events'] },
    ])
    await next.close()
    expect((await new MirroredHost(world).start('third')).openingEvents).toEqual([{ type: 'store-takeover' }])
  })

  test('is not reported for a segment that a trim empties while a cut holds it open', async () => {
    for (let opens = 1, isTrimmed = true; isTrimmed; opens++) {
      const { world, host } = await started()
      const [events, others] = host.log.topic('events', { partitions: 2 })
      await host.stored()
      appendEach(events, numbers(0, 5))
      appendEach(others, ['other'])
      events.trim(5)
      events.log.rollIfTrimmed(0)
      events.seal()
      events.acknowledge()
      let left = opens
      // The mirror hears of the removal only later.
      once(
        host,
        (call) => call === 'open' && --left === 0,
        () => events.log.removeTrimmedRest(0),
      )
      await host.stored()
      isTrimmed = left === 0
      events.trim(5)
      appendEach(events, ['next'])
      await host.stored()
      expect(host.events).toEqual([])
      expect(valuesOf(await world.restore(), 'events')?.at(-1)).toBe('next')
    }
  })

  test('does not cause repeated uploads, and stops being an error once the damaged segment is trimmed', async () => {
    const { world, host } = await started()
    const [events] = host.log.topic('events', { segmentEntries: 1 })
    appendEach(
      events,
      numbers(0, 12).map((number) => number.repeat(1000)),
    )
    flip(host, events, segmentFileName(9), 500)
    await world.time.pass(5000)
    let uploads = 0
    world.bucket.onChange = (key, bytes) => void (bytes && key.startsWith('data/') && uploads++)
    await world.time.pass(30_000)
    expect(uploads).toBe(0)
    events.trim(10)
    await host.stored()
    expect(host.events.map(({ type }) => type)).toEqual(['store-failed', 'store-recovered'])
    expect(valuesOf(await world.restore(), 'events')).toHaveLength(2)
  })

  test.each(['damaged', 'missing'])(
    'ends with a trim past the last full segment, which is %s, and stays ended after a restart',
    async (kind) => {
      const { world, host } = await started()
      const [events] = host.log.topic('events', { segmentEntries: 2 })
      const producer = host.log.openProducer('events')
      await host.stored()
      for (const value of numbers(0, 7)) {
        events.write([{ key: null, value }], producer)
        events.acknowledge()
      }
      events.seal()
      if (kind === 'damaged') flip(host, events, segmentFileName(4), 100)
      else host.disk.remove(path.join(events.directory, segmentFileName(4)))
      await expect(host.stored()).rejects.toMatchObject({ code: 'SEGMENT_CORRUPT' })
      events.trim(6)
      await host.stored()
      expect(valuesOf(await world.restore(), 'events')).toEqual(['6'])
      const next = await reopened(world, host)
      await next.stored()
      expect(next.events).toEqual([])
      const names = [...next.writer.manifest.partitions.get('events/0')!.files.keys()]
      expect(names.sort()).toEqual([producersFileName(4), segmentFileName(6)])
    },
  )

  test.each([0, 2, 4])('leaves no hole in the bucket while segment %i is missing', async (base) => {
    const { world, host } = await started()
    const [events] = host.log.topic('events', { segmentEntries: 2 })
    events.append('0')
    await host.stored()
    appendEach(events, numbers(1, 7))
    const [file, aside] = [segmentFileName(base), 'aside'].map((name) => path.join(events.directory, name))
    host.disk.rename(file, aside)
    await expect(host.stored()).rejects.toThrow(`trim the partition before offset ${base + 2}`)
    expect(valuesOf(await world.restore(), 'events')).toEqual(['0'])
    host.disk.rename(aside, file)
    await world.time.pass(2 * EVERY_MS)
    expect(valuesOf(await world.restore(), 'events')).toEqual(numbers(0, 7))
    expect(host.events.map(({ type }) => type)).toEqual(['store-failed', 'store-recovered'])
  })

  test.each([
    [
      'unreadable settings',
      (host: MirroredHost) => publishFile(host.disk, path.join(DIRECTORY, 'events'), 'topic.json', Buffer.from('{')),
    ],
    [
      'a missing open segment',
      (host: MirroredHost) => host.disk.remove(path.join(DIRECTORY, 'events', '0', segmentFileName(0))),
    ],
  ])('such as %s does not block other topics', async (_, damage) => {
    const { world, host } = await started()
    for (const name of ['events', 'others']) host.log.topic(name)[0].append('0')
    damage(host)
    await host.stored('others')
    await expect(host.stored()).rejects.toThrow()
    expect([...(await world.restore()).keys()]).toEqual(['others'])
  })

  test('blocks every topic if it is in the schedule topic', async () => {
    const { world, host } = await started()
    const [[scheduled], [others]] = [SCHEDULE_TOPIC, 'others'].map((name) => host.log.topic(name))
    await host.stored()
    for (const partition of [scheduled, others]) partition.append('0')
    flip(host, scheduled, segmentFileName(0), scheduled.point.position - 6)
    await expect(host.stored('others')).rejects.toMatchObject({ code: 'SEGMENT_CORRUPT' })
    expect(valuesOf(await world.restore(), 'others')).toEqual([])
  })

  test('in the cursor log blocks every topic once the log has transactions', async () => {
    const { world, host } = await started()
    const [[cursors], [others]] = [CURSOR_TOPIC, 'others'].map((name) => host.log.topic(name))
    await host.stored()
    for (const partition of [cursors, others]) partition.append('0')
    flip(host, cursors, segmentFileName(0), cursors.point.position - 6)
    await host.stored('others')
    for (const partition of [host.log.topic(STAGING_TOPIC)[0], others]) partition.append('1')
    for (const name of [STAGING_TOPIC, 'others'])
      await expect(host.stored(name)).rejects.toMatchObject({ code: 'SEGMENT_CORRUPT' })
    expect(valuesOf(await world.restore(), 'others')).toEqual(['0'])
  })

  test('does not corrupt stored bytes when they are merged into a larger object', async () => {
    const { world, host } = await started()
    const [events] = host.log.topic('events')
    events.append('good')
    await host.stored()
    flip(host, events, segmentFileName(0), events.point.position - 6)
    events.append('x'.repeat(3000))
    await expect(host.stored()).rejects.toMatchObject({ code: 'SEGMENT_CORRUPT' })
    // The close moves the tail to a pack.
    await expect(host.close()).rejects.toMatchObject({ code: 'SEGMENT_CORRUPT' })
    expect(host.writer.manifest.isClosed).toBe(true)
    expect(valuesOf(await world.restore(), 'events')).toEqual(['good'])
  })

  test('does not cause sealed segments to be removed from the bucket', async () => {
    const { world, host } = await started()
    const [events] = host.log.topic('events', { segmentEntries: 1 })
    appendEach(events, numbers(0, 5))
    await host.stored()
    flip(host, events, segmentFileName(0), 20)
    host.disk.remove(path.join(events.directory, segmentFileName(1)))
    flip(host, events, indexFileName(2), 20)
    host.log.notices.push({ type: 'partition', topic: 'events', partition: 0, rewritten: 'all' })
    events.append('5')
    await host.stored()
    expect(valuesOf(await world.restore(), 'events')).toEqual(numbers(0, 6))
  })

  test('does not cause the stored copy of an unrecovered partition to be truncated', async () => {
    const { world, host } = await started()
    const [events] = host.log.topic('events')
    events.append('0')
    const { position } = events.point
    events.append('1')
    await host.stored()
    host.log.closeTopic('events')
    host.disk.open(path.join(events.directory, segmentFileName(0)), 'write').truncate(position)
    await host.stored()
    expect(valuesOf(await world.restore(), 'events')).toEqual(['0', '1'])
  })
})

describe('recovery', () => {
  test('is mirrored if it truncates a segment, even if the segment has grown again since', async () => {
    const { world, host } = await started()
    const [events] = host.log.topic('events', { segmentEntries: 4 })
    appendEach(events, ['a', 'b'])
    const { position } = events.point
    appendEach(events, ['c'])
    await host.stored()
    host.log.closeTopic('events')
    host.disk.open(path.join(events.directory, segmentFileName(0)), 'write').truncate(position)
    appendEach(host.log.topic('events')[0], ['x', 'y'])
    await host.stored()
    expect(valuesOf(await world.restore(), 'events')).toEqual(['a', 'b', 'x', 'y'])
  })

  test('is mirrored if it removes segments', async () => {
    const { world, host } = await started()
    const [events] = host.log.topic('events', { segmentEntries: 2 })
    appendEach(events, numbers(0, 7))
    await world.time.pass(8000)
    host.log.closeTopic('events')
    const first = path.join(events.directory, segmentFileName(0))
    host.disk.open(first, 'write').truncate((readWholeFile(host.disk, first).length + 64) / 2)
    for (const name of host.disk.list(events.directory))
      if (/^\d/.test(name) && name !== segmentFileName(0)) host.disk.remove(path.join(events.directory, name))
    const [again] = host.log.topic('events')
    again.append('x', 'y', 'z')
    appendEach(again, ['a', 'b', 'c'])
    expect(host.mirror.settled('events', 0, [0])).toEqual([])
    await host.stored()
    expect(valuesOf(await world.restore(), 'events')).toEqual(['0', 'x', 'y', 'z', 'a', 'b', 'c'])
  })

  test('is mirrored if it leaves a gap', async () => {
    const world = new World()
    const first = new MirroredHost(world)
    const [events] = first.log.topic('events')
    appendEach(events, ['a', 'b'])
    const { position } = events.point
    appendEach(events, ['c', 'd'])
    first.log.closeTopic('events')
    flip(first, events, segmentFileName(0), position - 8)
    first.log.recovery = 'skip'
    first.log.topic('events')[0].append('e')
    const host = await reopened(world, first)
    await host.stored()
    const restored = await restore(world.bucket.objects, world.clock, ['gap'])
    expect(restored.get('events')?.partitions[0].offsetNext).toBe(5)
    expect([...host.writer.manifest.partitions.get('events/0')!.files.keys()]).toContain('00000000000000000000.gaps')
  })

  test.each(['its first segment', 'the records up to its first offset'])(
    'determines the offset range of a partition that has lost %s',
    async (loss) => {
      const { world, host } = await started()
      const [events] = host.log.topic('events', { segmentEntries: 3, durability: 'os' })
      await host.stored()
      host.mirror.abort()
      events.append('0')
      const { position } = events.point
      for (const value of numbers(1, 5)) events.append(value)
      const first = path.join(events.directory, segmentFileName(0))
      if (loss === 'its first segment') host.disk.remove(first)
      else {
        events.trim(2)
        host.disk.open(first, 'write').truncate(position)
      }
      await (await reopened(world, host)).stored()
      expect(valuesOf(await world.restore(), 'events')).toEqual([])
    },
  )

  test('does not cause data to be uploaded again after a crash', async () => {
    const { world, host } = await started()
    appendEach(host.log.topic('events', { segmentEntries: 2 })[0], numbers(0, 9))
    await world.time.pass(8000)
    const next = await reopened(world, host)
    const { commit } = next.writer.manifest
    const [events] = next.log.topic('events')
    await next.stored()
    expect(next.writer.manifest.commit).toBe(commit)
    expect(events.committed).toEqual(events.point)
  })
})
