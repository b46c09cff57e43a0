import { encodeBatch } from '@walrus-log/core'
import { expect, test } from 'vitest'
import type { QueueLog, QueueOperation, QueueRequest } from '#actors/log/queue/protocol/messages.js'
import { QueueServices } from '#actors/log/queue/service/queue-services.js'
import { VirtualClock } from '../../../core/test/support/virtual-clock.js'
import { TARGET, TICK_MS } from './service-world.js'
import { DiskPartition, SmallDisk } from './small-disk.js'

const JOBS = 200

/** A queue with waiting jobs, on a disk of which another program takes every free block at once. */
function besideGreedyProgram() {
  const [clock, disk] = [new VirtualClock(), new SmallDisk()]
  const partition = new DiskPartition(disk)
  for (let job = 0; job < JOBS; job++) {
    const record = { key: Buffer.from(`job ${job}`), value: Buffer.from('mail') }
    const origin = { producerId: 1, producerEpoch: 0, sequenceFirst: 0, timestampMs: clock.dateMs() }
    const { region, length } = encodeBatch([record], origin)
    partition.append(region.view(0, length), false)
  }
  const later = async <Result>(action: () => Result): Promise<Result> => {
    await clock.sleep(1)
    disk.freeBlocks = 0
    return action()
  }
  const log: QueueLog = {
    get first() {
      return partition.first
    },
    end: () => partition.end,
    watch: () => () => {},
    read: (offset, bytesMax, use) => later(() => use(partition.read(offset, bytesMax))),
    append: (batch) => later(() => partition.append(batch, true)),
    trim: (before) => later(() => partition.trim(before)),
    reserve: {
      get roomBytes() {
        return partition.reserve.roomBytes
      },
      refill: () => later(() => partition.refill()),
    },
    close() {},
  }
  const services = new QueueServices({
    clock: { dateMs: clock.dateMs, after: (ms, action) => clock.after(ms, action) },
    tickMs: TICK_MS,
    isGone: () => false,
    openLog: async () => log,
    onFailed() {},
    onWarning() {},
  })
  return (operation: QueueOperation) => clock.run(services.handle({ ...TARGET, ...operation } as QueueRequest), 10_000)
}

test('pause, resume and cancel leave room for clear, although another program takes all that is freed', async () => {
  const ask = besideGreedyProgram()
  const repeat = async (): Promise<void> => {
    for (let call = 0; call < 10_000; call++) await ask({ op: 'configure', settings: { isPaused: call % 2 === 0 } })
  }
  await expect(repeat()).rejects.toMatchObject({ code: 'DISK_FULL' })
  await expect(ask({ op: 'cancel', id: 'job 0' })).rejects.toMatchObject({ code: 'DISK_FULL' })
  expect(await ask({ op: 'clear', state: 'waiting', before: Number.MAX_SAFE_INTEGER })).toBe(JOBS)
})
