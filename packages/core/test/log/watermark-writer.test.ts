import { describe, expect, it } from 'vitest'
import { decodeWatermark, WATERMARK_BYTES, type Watermark, watermarkKeyAt } from '#core/format/watermarks-file.js'
import { WatermarkPlaces } from '#core/log/watermarks/watermark-places.js'
import { BLOCK_BYTES, BLOCK_DATA_BYTES, WatermarkSlot, WatermarkWriter } from '#core/log/watermarks/watermark-writer.js'
import { loadWatermarks, openWatermarks } from '#core/log/watermarks/watermarks.js'
import type { OpenFile } from '#core/storage/file-system.js'
import { randomOf } from '../support/random.js'
import { SimulatedDisk } from '../support/simulated-disk.js'

const watermark = (offset: number): Watermark => ({
  offset,
  baseOffset: 0,
  position: 64,
  offsetFirst: 0,
  leaseEpoch: 1,
  opening: 1,
  isSynced: true,
})

const imageOf = (partitions: number): Uint8Array =>
  new Uint8Array(
    new SharedArrayBuffer(Math.ceil(((partitions + 1) * WATERMARK_BYTES) / BLOCK_DATA_BYTES) * BLOCK_BYTES),
  )

function setUp(partitions: number) {
  const disk = new SimulatedDisk(randomOf(1))
  disk.makeDirectory('/log')
  const taken = new WatermarkPlaces('/log', 1, openWatermarks(disk, '/log', { opening: 1, pid: 1, openedMs: 1 }))
  const places = Array.from({ length: partitions }, (_, partition) => taken.take('t', 1, partition))
  const writes = { count: 0, before: (): void => {} }
  const open = (path: string): OpenFile => {
    const file = disk.open(path, 'write')
    const write = file.write.bind(file)
    file.write = (...args) => {
      writes.before()
      writes.count++
      write(...args)
    }
    return file
  }
  const offsets = (): (number | undefined)[] => {
    const region = loadWatermarks(disk, '/log')!
    return places.map(({ at, key }) =>
      watermarkKeyAt(region, at) === key ? decodeWatermark(region, at)?.offset : undefined,
    )
  }
  const slots = places.map((place) => new WatermarkSlot(place))
  return {
    disk,
    slots,
    writes,
    offsets,
    writerOf: (image: Uint8Array) => new WatermarkWriter({ open }, places[0].file, image),
  }
}

describe('the watermark writer', () => {
  it.each([
    [200, 200, 1],
    [600, 600, 3],
    [260, 1, 1 + 5],
  ])('writes %i entries (memory image capacity: %i, write calls: %i)', (partitions, imaged, calls) => {
    const { slots, writes, offsets, writerOf } = setUp(partitions)
    const writer = writerOf(imageOf(imaged))
    for (const [index, slot] of slots.entries()) {
      writer.set(slot, watermark(0))
      writer.set(slot, watermark(index))
    }
    expect([writer.flush(), writer.flush(), writes.count]).toEqual([true, true, calls])
    expect(offsets()).toEqual([...slots.keys()])
  })

  it('preserves interleaved entries from other threads and earlier opens', () => {
    const { slots, offsets, writerOf } = setUp(4)
    const earlier = writerOf(imageOf(4))
    earlier.set(slots[1], watermark(11))
    earlier.flush()
    const image = imageOf(4)
    const [one, other] = [writerOf(image), writerOf(image)]
    for (const round of [1, 2]) {
      other.set(slots[2], watermark(20 + round))
      other.flush()
      one.set(slots[0], watermark(round))
      one.set(slots[3], watermark(30 + round))
      one.flush()
      expect(offsets()).toEqual([round, 11, 20 + round, 30 + round])
    }
  })

  it('keeps synced entries through a power failure', () => {
    const { disk, slots, offsets, writerOf } = setUp(1)
    const writer = writerOf(imageOf(1))
    writer.set(slots[0], watermark(1))
    writer.flush()
    writer.sync()
    disk.losePower(() => 0.1)
    expect(offsets()).toEqual([1])
  })

  it('reports a failed write, and continues after it', () => {
    const { slots, writes, offsets, writerOf } = setUp(1)
    const writer = writerOf(imageOf(1))
    writes.before = () => {
      throw new Error('EIO')
    }
    writer.set(slots[0], watermark(1))
    expect(writer.flush()).toBe(false)
    writes.before = () => {}
    writer.set(slots[0], watermark(2))
    expect([writer.flush(), offsets()]).toEqual([true, [2]])
  })

  it('takes over the lock of a thread that died while writing', () => {
    const { slots, writes, offsets, writerOf } = setUp(2)
    const [image, left] = [imageOf(2), imageOf(2)]
    writes.before = () => left.set(image)
    const dead = writerOf(image)
    dead.set(slots[0], watermark(1))
    dead.flush()
    writes.before = () => {}
    const successor = writerOf(left)
    successor.set(slots[1], watermark(2))
    expect([successor.flush(), offsets()]).toEqual([true, [1, 2]])
  })
})
