import { once } from 'node:events'
import { cpSync, readdirSync, rmSync } from 'node:fs'
import path from 'node:path'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { type OpenOptions, type Topic, Walrus } from '#actors/index.js'
import { EVENTUALLY } from '../../../core/test/support/waiting.js'
import { readValues, runProcess, startProcess, temporaryDirectory } from '../log/fixture.js'

const YEAR_MS = 365 * 24 * 3_600_000

async function open(directory: string, options: OpenOptions = {}) {
  const walrus = await Walrus.open(directory, { writerThreadsMax: 1, ...options })
  onTestFinished(() => walrus.close())
  return { walrus, mails: await walrus.topic<unknown>('mails', { codec: 'json' }) }
}

const untilPending = (topic: Topic, count: number): Promise<void> =>
  vi.waitFor(async () => expect((await topic.stats()).scheduled).toBe(count), EVENTUALLY)

describe('scheduled records on one host', () => {
  test('are appended once and in order after earlier processes were killed at various points', async () => {
    const directory = temporaryDirectory()
    const count = 6000
    for (const [round, appended] of [0, 1, 1500].entries()) {
      const child = startProcess('scheduling', { directory, count: round === 0 ? count : 0, appended })
      await once(child, 'message')
      child.kill('SIGKILL')
      await once(child, 'exit')
    }
    const { mails } = await open(directory)
    await untilPending(mails, 0)
    expect(await readValues(mails)).toEqual(Array.from({ length: count }, (_, number) => number))
  })

  test('are not appended again if only the schedule topic is rolled back', async () => {
    const [directory, earlier, later] = [temporaryDirectory(), temporaryDirectory(), temporaryDirectory()]
    const { walrus, mails } = await open(directory)
    const at = Date.now() + YEAR_MS
    const options = [{}, {}, { key: '' }, { key: 'ada', headers: { n: 1 } }, { headers: {} }]
    for (const each of options) await mails.schedule('due', { at, ...each })
    await mails.schedule('pending', { at: at + YEAR_MS })
    await walrus.backup(earlier)
    const { now } = Date
    const clock = vi.spyOn(Date, 'now').mockImplementation(() => now() + YEAR_MS)
    onTestFinished(() => clock.mockRestore())
    await untilPending(mails, 1)
    await walrus.backup(later)
    await walrus.close()
    const scheduleIn = (backup: string): string => path.join(backup, 'default', '__walrus_scheduled')
    rmSync(scheduleIn(later), { recursive: true })
    cpSync(scheduleIn(earlier), scheduleIn(later), { recursive: true })
    const restored = await open(later)
    await untilPending(restored.mails, 1)
    expect(await readValues(restored.mails)).toEqual(options.map(() => 'due'))
  })

  test('do not keep a process alive, and are refused by a read-only log', async () => {
    const directory = temporaryDirectory()
    await runProcess('scheduling', { directory, count: 1, at: Date.now() + YEAR_MS })
    const { walrus, mails } = await open(directory, { readOnly: true })
    await expect(mails.schedule(1, { at: 0 })).rejects.toMatchObject({ code: 'READ_ONLY' })
    await expect(mails.cancelScheduled('0')).rejects.toMatchObject({ code: 'READ_ONLY' })
    expect((await walrus.topics()).map(({ name }) => name)).toEqual(['mails'])
    await untilPending((await open(directory)).mails, 1)
  })

  test('survive close() and a backup, and can be cancelled in the backup through an attached log', async () => {
    const [directory, target] = [temporaryDirectory(), temporaryDirectory()]
    const first = await open(directory)
    const scheduled = first.mails.schedule(1, { afterMs: YEAR_MS })
    await first.walrus.close()
    await (await open(directory)).walrus.backup(target)
    const attached = await Walrus.attach((await open(target)).walrus.handle())
    const mails = await attached.topic('mails')
    await mails.schedule(2, { at: 0 })
    expect(await mails.cancelScheduled((await scheduled).id)).toBe(true)
    await untilPending(mails, 0)
    expect(await readValues(mails)).toEqual([2])
    await attached.close()
  })

  test('are removed from disk once cancelled, even if an earlier record is not due for a year', async () => {
    const directory = temporaryDirectory()
    const { walrus, mails } = await open(directory)
    const { id } = await mails.schedule('late', { afterMs: YEAR_MS })
    for (let round = 0; round < 8; round++)
      await mails.cancelScheduled((await mails.schedule('x'.repeat(3_000_000), { afterMs: YEAR_MS })).id)
    const segments = () =>
      readdirSync(path.join(directory, 'default/__walrus_scheduled/0')).filter((n) => n.endsWith('.log'))
    await vi.waitFor(() => expect(segments().map((name) => Number.parseInt(name, 10))).not.toContain(0), EVENTUALLY)
    await walrus.close()
    expect(await (await open(directory)).mails.cancelScheduled(id)).toBe(true)
  })

  test('are held back with a warning once a journal has taken over their topic', async () => {
    const { walrus } = await open(temporaryDirectory())
    const topic = await walrus.topic('taken', { codec: 'msgpack' })
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    onTestFinished(() => warn.mockRestore())
    const dueMs = Date.now() + YEAR_MS
    await topic.schedule('x', { at: dueMs })
    await walrus.topic('taken', { owner: 'journal' })
    const now = vi.spyOn(Date, 'now').mockReturnValue(dueMs)
    onTestFinished(() => now.mockRestore())
    await vi.waitFor(() => expect(String(warn.mock.calls)).toContain('holds the state of actors'), EVENTUALLY)
    expect(await readValues(topic)).toEqual([])
  })

  test('create no topic and report no statistics until the first record is scheduled', async () => {
    const directory = temporaryDirectory()
    const { mails } = await open(directory)
    expect(await mails.stats()).not.toHaveProperty('scheduled')
    expect(readdirSync(path.join(directory, 'default'))).not.toContain('__walrus_scheduled')
  })
})
