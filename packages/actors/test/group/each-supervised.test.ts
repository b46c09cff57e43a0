import { expect, test } from 'vitest'
import { openLog, readAll, temporaryDirectory, workerUrl } from '../log/fixture.js'
import { collectWarnings } from '../transaction/support.js'

test('crashes that a consumer counts do not use up the restarts of its actor, but other crashes do', async () => {
  collectWarnings()
  const walrus = await openLog(temporaryDirectory())
  const [topic, dead] = await Promise.all(['t', 'dead'].map((name) => walrus.topic<string>(name, { codec: 'utf8' })))
  const supervision = { restartsMax: 2, pauseMs: 1 }
  const stage = await walrus.spawn<typeof import('../workers/log-each-stage.js')>(workerUrl('each-stage'), {
    supervision,
  })
  let hasEnded = false
  void walrus.watch(stage).then(() => {
    hasEnded = true
  })
  await topic.appendBatch(['a', 'poison', 'b', 'poison', 'c'])
  await expect.poll(async () => hasEnded || (await topic.stats()).groups[0]?.lag === 0).toBe(true)
  expect([hasEnded, await readAll(dead)]).toMatchObject([false, [{ value: 'poison' }, { value: 'poison' }]])
  await expect
    .poll(async () => {
      await stage.ask.exit().catch(() => {})
      return hasEnded
    })
    .toBe(true)
})

test('an actor is stopped if its crashes are counted, but no record is at fault', { tags: 'deep' }, async () => {
  collectWarnings()
  const walrus = await openLog(temporaryDirectory())
  const [topic, dead] = await Promise.all(['t', 'dead'].map((name) => walrus.topic<string>(name, { codec: 'utf8' })))
  const stage = await walrus.spawn(workerUrl('each-doomed'), { supervision: { restartsMax: 2, pauseMs: 1 } })
  const ended = walrus.watch(stage)
  await topic.appendBatch(Array.from({ length: 1000 }, String))
  await ended
  expect(await readAll(dead)).toEqual([])
})
