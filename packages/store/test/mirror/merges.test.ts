import { segmentBases, viewTopic } from '@walrus-log/core'
import { describe, expect, test } from 'vitest'
import { StubFileSystem } from '#store/cold/index.js'
import { catchUp } from '#store/opening/catch-up.js'
import { StubDirectory } from '#store/opening/stub-directory.js'
import { KeyedReader, type KeyedRecord, readKeyed } from '../../../core/test/support/keyed.js'
import { randomOf } from '../../../core/test/support/random.js'
import { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { objectSource } from '../support/object-source.js'
import { MirroredHost, World } from './mirrored-host.js'
import { DIRECTORY, SimulatedLog } from './simulated-log.js'

const END = 14
/** The offsets that survive compaction, and the segments that hold them. */
const LIVE = [0, 8, 10, 11, 12, 13]
const MERGED = [0, 2, 8, 10, 12]

const offsetsOf = (records: KeyedRecord[]): number[] => records.map(({ offset }) => offset)

/** A host whose bucket has the records below `stored`. */
async function started(stored: number) {
  const world = new World()
  const host = await new MirroredHost(world).start()
  const [partition] = host.log.topic('t', { cleanup: 'compact', segmentEntries: 2 })
  const fill = (end = END): void => {
    for (let n = partition.log.offsetNext; n < end; n++) {
      partition.write([{ key: n % 8 === 0 ? `once ${n}` : 'often', value: `${n}` }])
      partition.acknowledge()
      partition.seal()
    }
  }
  fill(stored)
  await host.stored()
  return { world, host, partition, fill }
}

async function expectMerged(world: World, host: MirroredHost): Promise<void> {
  await host.stored()
  expect(offsetsOf((await world.restore()).get('t')!.partitions[0].records)).toEqual(LIVE)
  expect(segmentBases([...host.writer.manifest.partitions.get('t/0')!.files.keys()])).toEqual(MERGED)
}

// The bucket ends in the first segment of the run, in a later one, or after the run.
describe.each([3, 5, 13])('a merge, with %i records in the bucket,', (stored) => {
  test("may happen at any step of the mirror's round", { tags: 'deep' }, async () => {
    for (let call = 1, left = 0; left <= 0; call++) {
      const { world, host, partition, fill } = await started(stored)
      fill()
      host.log.notices.push({ type: 'partition', topic: 't', partition: 0 })
      left = call
      host.beforeCall = () => void (--left === 0 && partition.compact())
      await host.stored()
      expect(offsetsOf((await world.restore()).get('t')!.partitions[0].records)).toEqual(expect.arrayContaining(LIVE))
      if (left <= 0) await expectMerged(world, host)
    }
  })

  test('is resumed after a power failure at any removal, with the disk ahead of the bucket', async () => {
    for (let call = 1, isDone = false; !isDone; call++) {
      const { world, host, partition, fill } = await started(stored)
      const { disk } = host
      fill()
      host.mirror.abort()
      const remove = disk.remove.bind(disk)
      let left = call
      disk.remove = (file) => {
        if (--left === 0) disk.dieAt = disk.calls + 1
        remove(file)
      }
      try {
        partition.compact()
        isDone = true
      } catch (error) {
        if (!disk.isDead) throw error
      }
      disk.remove = remove
      disk.dieAt = undefined
      disk.losePower(randomOf(call))
      const next = await new MirroredHost(world, disk).start()
      await next.stored()
      expect(offsetsOf((await world.restore()).get('t')!.partitions[0].records)).toEqual(expect.arrayContaining(LIVE))
      next.log.topic('t')[0].compact()
      await expectMerged(world, next)
    }
  })

  test('reaches a disk that is behind the bucket, despite a power failure at any step', async () => {
    const { world, host, partition, fill } = await started(stored)
    const behind = host.disk.clone()
    fill()
    partition.compact()
    await host.stored()
    const source = { store: world.bucket.open({}), manifest: host.writer.manifest }
    const run = (fs: SimulatedDisk) =>
      world.time.run(
        catchUp({ ...source, fs, directory: DIRECTORY, timeMs: 0, onProgress() {}, pause: () => undefined }),
      )
    for (let call = 1, isDone = false; !isDone; call++) {
      const disk = behind.clone()
      disk.dieAt = disk.calls + call
      await run(disk).catch((error) => expect(disk.isDead, String(error)).toBe(true))
      isDone = !disk.isDead
      disk.dieAt = undefined
      disk.losePower(randomOf(call))
      expect(await run(disk)).toBe(true)
      const [{ directory, log }] = new SimulatedLog(disk, world.ticks).topic('t')
      expect(offsetsOf(readKeyed(directory, 0, log.offsetNext, disk))).toEqual(LIVE)
      expect(segmentBases(disk.list(directory))).toEqual(MERGED)
    }
  })

  test("is followed by the bucket's readers at each step of an update", async () => {
    const { world, host, partition, fill } = await started(stored)
    const disk = new SimulatedDisk()
    disk.makeDirectory(DIRECTORY)
    const fs = new StubFileSystem(
      disk,
      objectSource((key) => world.bucket.objects.get(key)),
    )
    const stubs = new StubDirectory(disk, DIRECTORY)
    stubs.update(host.writer.manifest)
    fill()
    partition.compact()
    await host.stored()
    const readers: KeyedReader[] = []
    const read = (): void => {
      readers.push(new KeyedReader(partition.directory, 0, fs))
      const end = viewTopic(fs, DIRECTORY, 't').partitions[0].readable.offset
      for (const reader of readers) reader.fill(end)
    }
    for (const call of ['rename', 'remove'] as const) {
      const change = disk[call].bind(disk)
      disk[call] = (from: string, to?: string) => {
        read()
        change(from, to!)
      }
    }
    stubs.update(host.writer.manifest)
    for (const reader of readers) {
      while (reader.fill(END));
      expect(offsetsOf(reader.records)).toEqual(expect.arrayContaining(LIVE))
    }
    expect(segmentBases(disk.list(partition.directory))).toEqual(MERGED)
  })
})
