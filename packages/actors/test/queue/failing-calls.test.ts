// A worker and a wait for a result, when the service refuses their requests.

import { WalrusError } from '@walrus-log/core'
import { expect, test, vi } from 'vitest'
import { type JobQueue, type TestKit, withTestKit } from '#actors/index.js'
import { expectRefusal, openLog } from '../log/fixture.js'

/** Refuses the queue's requests of one kind, up to 100 times. */
function refuse(queue: JobQueue, op: string, code: WalrusError['code']) {
  const { control } = queue.topic.parts.client
  const ask = control.queue.bind(control)
  const refusals = { left: 100 }
  vi.spyOn(control, 'queue').mockImplementation((request) => {
    const isRefused = request.op === op && 'topic' in request && request.topic === queue.topic.name
    return isRefused && refusals.left-- > 0 ? Promise.reject(new WalrusError(code, 'refused')) : ask(request)
  })
  return refusals
}

/** Two queues, each with the suspect `job`. */
async function withSuspects(kit: TestKit) {
  const open = () => Promise.all(['first', 'second'].map((name) => kit.walrus.queue(name)))
  for (const queue of await open()) await queue.add(1, { id: 'job' })
  for (let crashes = 0; crashes < 2; crashes++) {
    for (const queue of await open()) queue.work(() => new Promise(() => {}))
    await kit.settle()
    await kit.crash()
  }
  return open()
}

test("a worker that fails to report a suspect's outcome passes the thread's turn on", () =>
  withTestKit(async (kit) => {
    const [first, second] = await withSuspects(kit)
    refuse(first, 'report', 'FORBIDDEN')
    await kit.until(expectRefusal(first.work(() => 'ran').closed, 'FORBIDDEN'), 5000)
    second.work(() => 'ran')
    expect(await kit.until(second.result('job'), 5000)).toBe('ran')
  }))

test("a worker whose takes fail passes the thread's turn on, and asks for it again", () =>
  withTestKit(async (kit) => {
    const [first, second] = await withSuspects(kit)
    const worker = first.work(() => 'ran')
    worker.parallel = 0
    await kit.settle()
    const refusals = refuse(first, 'take', 'STORE_UNAVAILABLE')
    await kit.advance(2000)
    second.work(() => 'ran')
    expect(await kit.until(second.result('job'), 5000)).toBe('ran')
    refusals.left = 0
    worker.parallel = 1
    expect(await kit.until(first.result('job'), 5000)).toBe('ran')
  }))

test('a result pauses between requests that fail at once', () =>
  withTestKit(async (kit) => {
    const queue = await kit.walrus.queue('first')
    queue.work(() => 'ran')
    const { id } = await queue.add(1)
    const refusals = refuse(queue, 'result', 'STORE_UNAVAILABLE')
    const result = queue.result(id)
    await kit.advance(1000)
    expect(refusals.left).toBeGreaterThan(90)
    expect(await kit.until(result, 60_000)).toBe('ran')
  }))

test("a worker ends when a plain log's writer has failed for good", async () => {
  const walrus = await openLog()
  const queue = await walrus.queue('first')
  refuse(queue, 'take', 'WRITER_FAILED')
  await expectRefusal(queue.work(() => {}).closed, 'WRITER_FAILED')
})
