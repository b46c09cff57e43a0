import { expect, test } from 'vitest'
import { withTestKit } from '#actors/index.js'

test('whatever a handler throws fails only its job', () =>
  withTestKit(async ({ walrus, until }) => {
    const circular = new Error('the request has failed')
    const revoked = Proxy.revocable({}, {})
    revoked.revoke()
    const thrown = [
      undefined,
      'a\0\ud800',
      revoked.proxy,
      Object.assign(circular, { request: circular, cause: circular }),
      new Error('é'.repeat(100_000)),
      // `Error.prepareStackTrace` can make a stack anything.
      Object.assign(new Error('it has frames'), { stack: Array(100).fill('frame'.repeat(20)) }),
    ]
    const queue = await walrus.queue<number>('jobs')
    const worker = queue.work((index) => (index < 0 ? 'fine' : Promise.reject(thrown[index])), {
      retryMs: [0],
      deadLetters: 'dead',
    })
    const added = await queue.addAll([...thrown.keys(), -1].map((input) => ({ input })))
    const results = Promise.all(added.map(({ id }) => queue.result(id).catch(({ code }) => code)))
    expect(await until(Promise.race([results, worker.closed]))).toEqual([...thrown.map(() => 'JOB_FAILED'), 'fine'])
    expect((await (await walrus.topic('dead')).stats()).records).toBe(thrown.length)
  }))
