import { decodeError, encodeError } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { NonRetryableError, withTestKit } from '#actors/index.js'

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

test('a NonRetryableError from another thread ends the attempts, and one that is only a cause does not', () =>
  withTestKit(async ({ walrus, advance }) => {
    class Declined extends NonRetryableError {
      override name = 'Declined'
    }
    const sent = [new NonRetryableError('no'), new Declined('no')].map((error) => decodeError(encodeError(error)))
    const thrown = [...sent, new Error('the actor has failed for another message', { cause: sent[0] })]
    const [queue, attempts] = [await walrus.queue<number>('jobs'), [] as number[]]
    queue.work((index) => Promise.reject(thrown[index]), {
      retryMs: [1, 1],
      onFailed: (job) => attempts.push(job.attempts),
    })
    await queue.addAll([...thrown.keys()].map((input) => ({ input })))
    await advance(1000)
    expect(attempts).toEqual([1, 1, 3])
  }))
