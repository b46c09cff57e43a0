import { expect, onTestFinished, test, vi } from 'vitest'
import { RawPartition } from '#actors/log/raw/raw-partition.js'
import { Walrus } from '#actors/walrus/walrus.js'
import { expectRefusal, openLog, temporaryDirectory } from '../log/fixture.js'

const MIB = 1024 * 1024
const DAY_MS = 86_400_000

test("a read-only log shows a queue's jobs while its writer works and trims, and changes none", async () => {
  const directory = temporaryDirectory()
  // Without syncs, a trim would leave the files for some seconds.
  const writer = await openLog(directory, { durability: 'disk' })
  const queue = await writer.queue<string>('jobs', { codec: 'utf8', keepMax: 2 })
  queue.work((input) => (input === 'bad' ? Promise.reject(new Error('no')) : 'done'), { parallel: 2 })
  await queue.addAll([
    { input: 'old', id: 'later', afterMs: DAY_MS },
    { input: 'bad', id: 'failed' },
  ])
  await queue.result('failed').catch(() => {})
  const reader = await openLog(directory, { readOnly: true }, Walrus as never)
  const seen = await reader.queue<string>('jobs')

  async function workUntilTrim(): Promise<void> {
    const { first } = queue.topic.offsets()[0]
    const input = 'x'.repeat(MIB)
    while (queue.topic.offsets()[0].first === first) await queue.result((await queue.add(input)).id)
  }
  /** Lets the writer trim just before the reader's next read. */
  async function overtaken<Result>(call: () => Promise<Result>): Promise<Result> {
    let hasTrimmed = false
    spy.mockImplementationOnce(async function (this: RawPartition, ...args) {
      await workUntilTrim()
      hasTrimmed = true
      return read.apply(this, args)
    })
    return call().finally(() => expect(hasTrimmed).toBe(true))
  }
  const { read } = RawPartition.prototype
  const spy = vi.spyOn(RawPartition.prototype, 'read')
  const warnings = vi.spyOn(process, 'emitWarning')
  onTestFinished(() => void vi.restoreAllMocks())

  expect(await overtaken(() => seen.get('later'))).toMatchObject({ state: 'delayed', input: 'old' })
  await queue.result((await queue.add('small')).id)
  expect(await overtaken(() => seen.list('failed'))).toMatchObject([{ input: 'bad', error: 'Error: no' }])
  await workUntilTrim()
  expect(await seen.get('later')).toMatchObject({ state: 'delayed', input: 'old' })
  expect(warnings).not.toHaveBeenCalled()
  await expect.poll(() => seen.counts()).toEqual(await queue.counts())
  const idsIn = async (shown: typeof queue) => (await shown.list('done')).map(({ id }) => id)
  await expect.poll(() => idsIn(seen)).toEqual(await idsIn(queue))

  const changes = [
    () => seen.add('new'),
    () => seen.addAll([{ input: 'new' }]),
    () => seen.work(() => 'done'),
    () => seen.cancel('later'),
    () => seen.retry('failed'),
    () => seen.clear('failed'),
    () => seen.pause(),
    () => reader.queue('jobs', { concurrency: 1 }),
  ]
  for (const change of changes) await expectRefusal(change, 'READ_ONLY')
  await expectRefusal(reader.queue('other'), 'UNKNOWN_TOPIC')
})
