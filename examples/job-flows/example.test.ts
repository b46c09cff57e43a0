import { readFileSync } from 'node:fs'
import { expect, onTestFinished, test, vi } from 'vitest'
import { NonRetryableError, type TestKit, withTestKit } from 'walrus-log'
import { outputOf } from '../support/copied.js'
import { startFlow } from './flow.js'

const MINUTE_MS = 60_000
const PARTS = Array.from({ length: 100 }, (_, part) => part)

test('each video finishes once, although its worker is killed and replaced', async () => {
  expect((await outputOf(import.meta.url)).split('\n')).toEqual([
    ...['killed the worker', 'deployed a new worker', 'killed the worker', 'deployed a new worker'],
    'cats.mp4: 100 parts are published',
    expect.stringMatching(/^broken\.mp4: JOB_FAILED: .*part 57: .*the part is corrupt/),
    'dogs.mp4: 100 parts are published',
    'releases: 2 done, 0 failed',
    'uploads: 3 done, 0 failed',
    'videos: 2 done, 1 failed',
    '',
  ])
})

test('the flow has at most 40 lines', () => {
  expect(
    readFileSync(new URL('./flow.js', import.meta.url), 'utf8')
      .trimEnd()
      .split('\n').length,
  ).toBeLessThanOrEqual(40)
})

function flowIn(kit: TestKit, encode: (input: { part: number }) => unknown = ({ part }) => part) {
  const published: unknown[] = []
  const steps = {
    probe: (upload: object) => ({ ...upload, partCount: 100 }),
    encode,
    publish: (one: unknown) => void published.push(one),
  }
  const counts = async (name: string) => (await kit.walrus.queue(name)).counts()
  const upload = async (id: string) => (await kit.walrus.queue('uploads')).add({ file: id }, { id })
  return { published, counts, upload, start: () => startFlow(kit.walrus, steps as never) }
}

const WRITES = ['the video', 'the parts', 'the release']

test.for(WRITES.flatMap((write) => ['a crash', 'a deploy'].map((end) => [end, write])))(
  '%s just after %s was added doubles nothing',
  ([end, write]) =>
    withTestKit(async (kit) => {
      const encode = vi.fn(({ part }) => part)
      const { published, counts, upload, start } = flowIn(kit, encode)
      await upload('a')
      const prototype = Object.getPrototypeOf(await kit.walrus.queue('uploads'))
      const method = write === 'the parts' ? 'addAll' : 'add'
      const real = prototype[method]
      let hasHung = false
      const spy = vi.spyOn(prototype, method).mockImplementation(async function (this: never, ...args: unknown[]) {
        const added = await real.apply(this, args)
        if (write === 'the release' && !('parts' in (args[0] as object))) return added
        hasHung = true
        return new Promise(() => {})
      })
      onTestFinished(() => spy.mockRestore())
      const workers = await start()
      await kit.advance(MINUTE_MS)
      expect(hasHung).toBe(true)
      spy.mockRestore()
      if (end === 'a crash') await kit.crash()
      else await Promise.all(workers.map((worker) => worker.close()))
      await start()
      await kit.advance(MINUTE_MS)
      expect(published).toEqual([{ file: 'a', parts: PARTS }])
      expect(encode).toHaveBeenCalledTimes(100)
      for (const name of ['uploads', 'videos', 'releases'])
        expect(await counts(name), name).toMatchObject({ done: 1, waiting: 0, delayed: 0, running: 0, failed: 0 })
    }),
)

test('parents hold no slot while their children run', () =>
  withTestKit(async (kit) => {
    const { counts, upload, start } = flowIn(kit, () => new Promise(() => {}))
    for (let video = 0; video < 12; video++) await upload(`video ${video}`)
    await start()
    await kit.advance(500)
    expect(await counts('videos')).toMatchObject({ delayed: 12, running: 0 })
    expect(await counts('parts')).toMatchObject({ waiting: 1190, running: 10 })
  }))

test('a parent fails with its child, and continues once both are retried, days later', () =>
  withTestKit(async (kit) => {
    let isBroken = true
    const { published, upload, start } = flowIn(kit, ({ part }) => {
      if (isBroken && part === 7) throw new NonRetryableError('corrupt')
      return part
    })
    await upload('a')
    await start()
    await kit.advance(MINUTE_MS)
    const [videos, parts] = [await kit.walrus.queue('videos'), await kit.walrus.queue('parts')]
    await expect(videos.result('a')).rejects.toThrow(/part 7: .*corrupt/)
    await kit.advance(6 * 1440 * MINUTE_MS)
    isBroken = false
    for (const queue of [parts, videos]) expect(await queue.retryAll()).toBe(1)
    await kit.advance(MINUTE_MS)
    expect(published).toEqual([{ file: 'a', parts: PARTS }])
  }))

test('a parent that is replaced adds only the children that are gone', () =>
  withTestKit(async (kit) => {
    const encode = vi.fn(({ part }) => part)
    const { published, upload, start } = flowIn(kit, encode)
    const [videos, parts] = [await kit.walrus.queue('videos'), await kit.walrus.queue('parts')]
    await parts.pause()
    await upload('a')
    await start()
    await kit.advance(MINUTE_MS)
    await parts.remove('a/7')
    await parts.resume()
    await kit.advance(MINUTE_MS)
    await expect(videos.result('a')).rejects.toThrow('part 7: gone')
    await videos.add((await videos.get('a'))!.input, { id: 'a', replace: true })
    await kit.advance(MINUTE_MS)
    expect([published, encode.mock.calls.length]).toEqual([[{ file: 'a', parts: PARTS }], 100])
  }))
