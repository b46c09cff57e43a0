import { expect, test } from 'vitest'
import { openLog, readAll, temporaryDirectory, workerUrl } from '../log/fixture.js'
import { collectWarnings } from '../transaction/support.js'

test('crashes that a consumer counts do not use up the restarts of its actor, but other crashes do', async () => {
  collectWarnings()
  const walrus = await openLog(temporaryDirectory())
  const [topic, dead] = await Promise.all(['t', 'dead'].map((name) => walrus.topic<string>(name, { codec: 'utf8' })))
  const supervision = { restartsMax: 2, pauseMs: 1 }
  const stage = await walrus.spawn<{ exit(): void }>(workerUrl('each-stage'), { supervision })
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
