import { existsSync } from 'node:fs'
import path from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { Walrus } from '#actors/index.js'
import { FollowedSchedule } from '#actors/log/schedule/pending-records.js'
import { Scheduler } from '#actors/log/schedule/scheduler.js'
import { MemoryLog } from '#actors/testkit/memory-log.js'
import { memorySchedulerPort } from '#actors/testkit/memory-schedule.js'
import { openInlineLog, temporaryDirectory } from '../log/fixture.js'

const LATER_MS = Date.now() + 365 * 24 * 3_600_000

const listed = ({ id, dueAt }: { id: string; dueAt: number }) => ({ id, dueAt })

test('a read-only log lists the pending records, whether the writer is running or closed', async () => {
  const directory = temporaryDirectory()
  const walrus = await openInlineLog(directory)
  const mails = await walrus.topic<string>('mails', { codec: 'utf8' })
  const seen = await (await openInlineLog(directory, { readOnly: true })).topic<string>('mails')
  for (const topic of [mails, seen])
    expect([await topic.scheduled(), (await topic.stats()).scheduled]).toEqual([{ count: 0, records: [] }, undefined])
  expect(existsSync(path.join(directory, 'default', '__walrus_scheduled'))).toBe(false)

  const first = listed(await mails.schedule('first', { at: LATER_MS }))
  expect(await seen.scheduled()).toMatchObject({ count: 1, records: [{ ...first, value: 'first' }] })
  const second = listed(await mails.schedule('', { at: LATER_MS }))
  await mails.cancelScheduled(first.id)
  expect(await seen.scheduled()).toMatchObject({ count: 1, records: [{ ...second, value: '' }] })
  await walrus.close()
  const after = await (await openInlineLog(directory, { readOnly: true })).topic<string>('mails')
  expect([(await after.stats()).scheduled, await after.scheduled()]).toMatchObject([1, { records: [second] }])

  const again = await (await openInlineLog(directory)).topic<string>('mails')
  const third = listed(await again.schedule('third', { at: LATER_MS }))
  expect((await after.scheduled()).records).toMatchObject([second, third])
  expect(await again.cancelScheduled(second.id)).toBe(true)
})

test('a listing is limited to 8 MiB, even on an attached log', async () => {
  const walrus = await openInlineLog()
  await using attached = await Walrus.attach(walrus.handle())
  const files = await attached.topic<Uint8Array>('files', { codec: 'bytes' })
  for (const bytes of [5 * 2 ** 20, 4 * 2 ** 20, 1]) await files.schedule(new Uint8Array(bytes), { at: LATER_MS })
  const { count, records } = await files.scheduled()
  expect([count, records.map(({ value }) => value!.length)]).toEqual([3, [5 * 2 ** 20]])
})

test('a follower reads nothing while the schedule is unchanged, and lists the same records as the scheduler across checkpoints and trims', async () => {
  const log = new MemoryLog()
  const target = { topic: 'mails', createdMs: log.open('mails', {}).config.createdMs }
  const port = { ...memorySchedulerPort(log), sooner: () => 0 }
  const scheduler = new Scheduler(port)
  onTestFinished(() => scheduler.close())
  const read = vi.fn(async (from: number, bytesMax: number) => (await port.openLog()).read(from, bytesMax))
  const followed = new FollowedSchedule(async () => ({ ...(await port.openLog()), read }))
  const list = (limit: number) =>
    followed.list({ ...target, limit, key: null }, async () => (await port.openLog()).history)
  const item = { dueMs: LATER_MS, partition: null, key: null, headers: null, value: new Uint8Array(300) }
  let cancels: number[] = []
  for (let request = 0; request < 150; request++) {
    const { firstId } = await scheduler.handle({ ...target, client: 1, request, items: [item], cancels })
    cancels = request % 20 === 0 ? [] : [firstId]
    if (request % 50 < 10) expect(await list(100)).toEqual(await scheduler.list({ ...target, limit: 100, key: null }))
  }
  await scheduler.close()
  expect([(await port.openLog()).first > 0, (await list(0)).count]).toEqual([true, 9])
  read.mockClear()
  await list(0)
  expect(read).not.toHaveBeenCalled()
})
