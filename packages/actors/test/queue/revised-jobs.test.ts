import { readFileSync } from 'node:fs'
import path from 'node:path'
import { expect, test } from 'vitest'
import type { Walrus } from '#actors/index.js'
import { openLog, TestThread, temporaryDirectory } from '../log/fixture.js'

const USES: Record<string, (walrus: Walrus) => Promise<unknown>> = {
  replace: async (walrus) => (await walrus.queue('jobs')).add(2, { id: 'job', replace: true }),
  remove: async (walrus) => (await walrus.queue('jobs')).remove('job'),
  overlap: async (walrus) => (await walrus.queue('jobs')).add(2, { id: 'tick', everyMs: 60_000, overlap: 'skip' }),
  keepFailedMax: (walrus) => walrus.queue('jobs', { keepFailedMax: 1 }),
  save: async (walrus) => {
    const queue = await walrus.queue('jobs')
    queue.work((_input, { save }) => save(1))
    await queue.result('job')
  },
  'remove in another thread': (walrus) => new TestThread('queue-remover', { handle: walrus.handle() }).next(),
}

test.each(Object.keys(USES))('a plain log records the feature revised-jobs with the first %s', async (use) => {
  const directory = temporaryDirectory()
  const walrus = await openLog(directory)
  const features = () =>
    ['__cursors', 'jobs'].map(
      (topic) => JSON.parse(readFileSync(path.join(directory, 'default', topic, 'topic.json'), 'utf8')).features,
    )
  const queue = await walrus.queue('jobs')
  await queue.add(1, { id: 'job' })
  await queue.retryAll()
  expect(features()).toEqual([['queues'], ['queues']])
  await USES[use](walrus)
  expect(features()).toEqual(Array(2).fill(['queues', 'revised-jobs']))
})
