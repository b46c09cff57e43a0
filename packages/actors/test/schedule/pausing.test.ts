import { expect, test } from 'vitest'
import { withTestKit } from '#actors/index.js'
import { openLog, readAll, temporaryDirectory } from '../log/fixture.js'

test.each([undefined, 'own'])('a paused record keeps its id (%s) and its rhythm, and skips the pause', (own) =>
  withTestKit(async (kit) => {
    const topic = await kit.walrus.topic<string>('t', { codec: 'utf8' })
    const startMs = Date.now()
    const { id } = await topic.schedule('tick', { id: own, everyMs: 1000, missed: 'each' })
    await kit.until(kit.sleep(1500))
    expect([await topic.pauseScheduled(id), await topic.pauseScheduled(id)]).toEqual([true, true])
    await kit.until(kit.sleep(5000))
    expect((await topic.scheduled()).records).toMatchObject([{ id, isPaused: true, lastAt: startMs + 1000 }])
    expect([await topic.resumeScheduled(id), await topic.resumeScheduled(id)]).toEqual([true, true])
    await kit.until(kit.sleep(2000))
    expect((await readAll(topic)).map(({ headers }) => headers)).toMatchObject(
      [1000, 7000, 8000].map((ms) => ({ 'walrus-job': id, 'walrus-due': startMs + ms })),
    )
    expect([await topic.cancelScheduled(id), await topic.pauseScheduled(id)]).toEqual([true, false])
  }),
)

test('a pause outlasts a restart, a new declaration and a manual run, and only a recurring record has one', async () => {
  const directory = temporaryDirectory()
  const before = await openLog(directory)
  const first = await before.topic<string>('t', { codec: 'utf8' })
  await first.schedule('old', { id: 'job', cron: '0 0 1 1 *' })
  await first.schedule('once', { id: 'once', afterMs: 3_600_000 })
  expect([await first.pauseScheduled('job'), await first.pauseScheduled('once')]).toEqual([true, false])
  await before.close()
  const topic = await (await openLog(directory)).topic<string>('t')
  for (const again of [{ cron: '0 0 1 1 *' }, { cron: '0 0 1 1 *', replace: true }, { everyMs: 1, replace: true }])
    expect(await topic.schedule('new', { id: 'job', ...again })).toMatchObject({ isPaused: true })
  expect(await topic.runScheduled('job')).toBe(true)
  await expect.poll(async () => (await readAll(topic)).map(({ value }) => value)).toEqual(['new'])
  expect((await topic.scheduled({ recurring: true })).records).toMatchObject([{ id: 'job', isPaused: true }])
})
