import { expect, test } from 'vitest'
import { openInlineLog } from '../log/fixture.js'

test('JSON.stringify writes the 64-bit ids of a job as strings', async () => {
  const queue = await (await openInlineLog()).queue('jobs')
  const worker = queue.work((input) => input)
  const { id } = await queue.add({ user: 1234567890123456789n })
  await queue.result(id)
  await worker.close()
  const user = { user: '1234567890123456789' }
  for (const job of [await queue.get(id), ...(await queue.list('done'))]) {
    expect(JSON.parse(JSON.stringify(job))).toEqual({ ...job, input: user, result: user })
    expect(structuredClone(job)).toStrictEqual(job)
  }
})

test('a failure is stored, although an append would refuse its error', async () => {
  const walrus = await openInlineLog()
  const fail = () => Promise.reject(new Error(`cut ${'🍵'[0]}`, { cause: new Map([[1, 2]]) }))
  const queue = await walrus.queue('jobs', { codec: 'msgpack' })
  const worker = queue.work(fail)
  const { id } = await queue.add(1)
  await expect(queue.result(id)).rejects.toThrow('cut')
  await worker.close()
  expect(await queue.get(id)).toMatchObject({ state: 'failed', error: expect.stringContaining('cut') })
  const topic = await walrus.topic('orders', { codec: 'msgpack' })
  await topic.append(1)
  await topic.consumer('billing', { follow: false }).each(fail, { deadLetters: 'dead' })
  expect((await (await walrus.topic('dead')).deadLetters()).letters).toHaveLength(1)
})
