// `ready` of consumers and workers, and `walrus.close({ drainMs })`.

import { describe, expect, test } from 'vitest'
import { defineActor, defineJournaledActor, type TestKit, withTestKit } from '#actors/index.js'
import { openLog, temporaryDirectory } from '../log/fixture.js'
import { codeOf, collectWarnings, fill, valuesOf } from '../transaction/support.js'

const never = (): Promise<void> => new Promise(() => {})
const moduleOf = (source: string): URL => new URL(`data:text/javascript,${encodeURIComponent(source)}`)
const SOUND = moduleOf('export default () => {}')
const BROKEN = moduleOf("export const onStart = () => { throw new Error('no model') }\nexport default () => {}")

describe('ready', () => {
  test('resolves once the consumer is a member, with or without a handler, and rejects after its close', () =>
    withTestKit(async ({ walrus }) => {
      const topic = await fill(walrus, 'in', 1)
      const consumer = topic.consumer('g')
      await consumer.ready()
      expect((await topic.describeGroup('g')).members).toHaveLength(1)
      void consumer.each(never)
      await consumer.ready()
      const closing = consumer.close({ deadlineMs: 1000 })
      expect(await codeOf(consumer.ready())).toBe('CLOSED')
      await Promise.all([consumer.close(), closing])
      expect(await codeOf(consumer.ready())).toBe('CLOSED')
    }))

  test('reports the failure of a run that nothing else awaits, even if it was called first', () =>
    withTestKit(async ({ walrus }) => {
      const topic = await fill(walrus, 'in', 1)
      const [broken, invalid] = [topic.consumer('g'), topic.consumer('h')]
      const early = codeOf(broken.ready())
      void broken.each(BROKEN)
      expect([await early, await codeOf(broken.ready())]).toEqual(['SPAWN_FAILED', 'SPAWN_FAILED'])
      void invalid.each(() => {}, { parallel: 0 })
      expect(await codeOf(invalid.ready())).toBe('INVALID_ARGUMENT')
      expect(await codeOf((await walrus.queue('q')).work(BROKEN).ready())).toBe('SPAWN_FAILED')
    }))

  test('resolves after a run has reached the end, and rejects if it was closed before it began', () =>
    withTestKit(async ({ walrus }) => {
      const topic = await fill(walrus, 'in', 1)
      const [complete, closed] = ['g', 'h'].map((group) => topic.consumer(group, { follow: false }))
      await complete.eachBatch(() => {})
      await complete.ready()
      const run = closed.each(SOUND)
      const ready = codeOf(closed.ready())
      await Promise.all([closed.close(), run])
      expect(await ready).toBe('CLOSED')
    }))

  test.for([() => {}, SOUND])("a worker's resolves, and rejects after its close: %#", (handler) =>
    withTestKit(async ({ walrus }) => {
      const queue = await walrus.queue('q')
      const [worker, closed] = [queue.work(handler as URL), queue.work(handler as URL)]
      const early = codeOf(closed.ready())
      await Promise.all([worker.ready(), closed.close()])
      await worker.close()
      expect([await early, await codeOf(worker.ready())]).toEqual(['CLOSED', 'CLOSED'])
    }),
  )

  test('does not hide a later failure from a program that ignores it', async () => {
    const walrus = await openLog(temporaryDirectory())
    const [topic, queue] = await Promise.all([fill(walrus, 'in', 1), walrus.queue('q')])
    const [consumer, worker] = [topic.consumer('g'), queue.work(() => {})]
    void consumer.each(() => {})
    await Promise.all([consumer.ready(), worker.ready()])
    const listeners = process.listeners('unhandledRejection')
    const unhandled: unknown[] = []
    process.removeAllListeners('unhandledRejection').on('unhandledRejection', (error) => unhandled.push(error))
    try {
      await Promise.all([walrus.deleteTopic('in'), walrus.deleteTopic('q')])
      await expect.poll(() => unhandled).toMatchObject([{ code: 'UNKNOWN_TOPIC' }, { code: 'UNKNOWN_TOPIC' }])
    } finally {
      process.removeAllListeners('unhandledRejection')
      for (const listener of listeners) process.on('unhandledRejection', listener)
    }
  })
})

describe('close with drainMs', () => {
  /** Closes the log, and returns how long that took. The kit's next process then looks at the outcome. */
  async function drain(kit: TestKit, drainMs: number): Promise<number> {
    const startMs = Date.now()
    await kit.until(kit.walrus.close({ drainMs }), 100_000)
    const elapsedMs = Date.now() - startMs
    await kit.restart()
    return elapsedMs
  }
  const lagsOf = async ({ walrus }: TestKit, topic = 'in') =>
    Object.fromEntries((await (await walrus.topic(topic)).groups()).map(({ group, lag }) => [group, lag]))

  test.for([5000, Number.POSITIVE_INFINITY])(
    'finishes the running calls of every kind, and starts none: %d',
    (drainMs) =>
      withTestKit(async (kit) => {
        const { walrus } = kit
        const topic = await walrus.topic<number>('in', { codec: 'json' })
        await topic.appendBatch([0, 1], { key: 'a' })
        const [out, queue] = await Promise.all([fill(walrus, 'out', 0), walrus.queue('q')])
        await queue.addAll([
          { input: 0, id: 'first' },
          { input: 1, id: 'second' },
        ])
        const slow = () => kit.sleep(1000).then(() => out.append(1))
        const entity = defineJournaledActor<{ onRecords(): unknown }, number, number>({
          initial: 0,
          apply: (n: number) => n,
          commands: () => ({ onRecords: slow }),
        })
        const subscriptions = await Promise.all([
          walrus.subscribe(topic, await walrus.entities(entity, { topic: 'e' }), { group: 'entities' }),
          walrus.subscribe(topic, await walrus.spawn(defineActor(() => ({ onRecords: slow }))), {
            group: 'actor',
            recordsMax: 1,
            inFlightMax: 1,
          }),
        ])
        const runs = [
          topic.consumer('each').each(slow),
          topic.consumer('stage').transform((_record, tx) => kit.sleep(1000).then(() => tx.append(out, 1))),
          topic.consumer('finite', { follow: false }).each(slow),
          queue.work(slow).closed,
        ].map(codeOf)
        await kit.advance(100)
        expect(await drain(kit, drainMs)).toBe(900)
        expect(await Promise.all(runs)).toEqual(['resolved', 'resolved', 'CLOSED', 'resolved'])
        for (const { ended } of subscriptions) expect(await ended).toEqual({ reason: 'stopped' })
        expect(await lagsOf(kit)).toEqual({ actor: 1, each: 1, entities: 1, finite: 1, stage: 1 })
        expect(await valuesOf(await kit.walrus.topic('out'))).toHaveLength(6)
        expect(await (await kit.walrus.queue('q')).counts()).toMatchObject({ done: 1, waiting: 1 })
      }),
  )

  test('aborts at its deadline, at no cost, and a stuck call does not use up the time of a sink', () =>
    withTestKit(async (kit) => {
      const { walrus } = kit
      const [topic, queue] = await Promise.all([fill(walrus, 'in', 100), walrus.queue('q')])
      const { id } = await queue.add(0)
      const stuck = (_: unknown, { signal }: { signal: AbortSignal }) =>
        new Promise((_resolve, reject) => signal.addEventListener('abort', () => reject(signal.reason)))
      let [begun, finished] = [0, 0]
      const insert = async (): Promise<void> => {
        begun++
        await kit.sleep(700)
        finished++
      }
      const runs = [
        topic.consumer('stuck').each(stuck, { deadLetters: 'dead' }),
        topic.consumer('sink').eachBatch(insert, { recordsMax: 1 }),
        queue.work(stuck, { retryMs: [] }).closed,
      ]
      await kit.settle()
      expect(await drain(kit, 4000)).toBe(4000)
      await Promise.all(runs)
      expect([begun, finished, await lagsOf(kit)]).toEqual([3, 3, { sink: 97, stuck: 100 }])
      expect(await valuesOf(await kit.walrus.topic('dead'))).toEqual([])
      expect(await (await kit.walrus.queue('q')).get(id)).toMatchObject({ state: 'waiting' })
    }))

  test.for(['each', 'eachBatch', 'none'] as const)(
    "a stage's last commit waits for the reader of its full buffer: %s",
    (reader) =>
      withTestKit(async (kit) => {
        collectWarnings()
        const input = await fill(kit.walrus, 'in', 1)
        const out = await kit.walrus.topic<number>('out', { codec: 'json', bufferBytes: 1 })
        await out.createGroup('sink')
        await out.appendBatch([-1, -2])
        const options = reader === 'eachBatch' ? { recordsMax: 1 } : {}
        const sink = reader === 'none' ? undefined : out.consumer('sink')[reader](() => kit.sleep(500), options)
        const stage = codeOf(input.consumer('g').transform(({ value }, tx) => tx.append(out, value)))
        await kit.advance(100)
        const elapsedMs = await drain(kit, 20_000)
        await sink
        expect(elapsedMs).toBeLessThan(reader === 'none' ? 25_000 : 5000)
        expect([await stage, await lagsOf(kit)]).toEqual(
          reader === 'none' ? ['TOPIC_FULL', { g: 1 }] : ['resolved', { g: 0 }],
        )
      }),
  )

  test('a second close ends the drain at its own deadline, and a handler that has started meanwhile resolves too', () =>
    withTestKit(async (kit) => {
      const topic = await fill(kit.walrus, 'in', 1)
      const runs = [topic.consumer('g').each(never), topic.consumer('sink').eachBatch(never, { waitMs: 0 })]
      await kit.settle()
      const first = kit.walrus.close({ drainMs: 60_000 })
      await kit.advance(100)
      runs.push(topic.consumer('late').each(never))
      await kit.settle()
      const startMs = Date.now()
      await kit.until(Promise.all([kit.walrus.close(), first, ...runs]))
      expect(Date.now() - startMs).toBeLessThanOrEqual(1000)
    }))

  test.for([-1, '5', Number.NaN])('%j is refused, and the log is closed', (drainMs) =>
    withTestKit(async ({ walrus }) => {
      await expect(walrus.close({ drainMs } as never)).rejects.toMatchObject({
        code: 'INVALID_ARGUMENT',
        field: 'drainMs',
      })
      expect(await codeOf(walrus.topics())).toBe('CLOSED')
    }),
  )
})

test.for(['thread', 'process'] as const)(
  'on a shared log, a module in a %s becomes ready, and its stuck calls end with the drain at no cost',
  async (isolation) => {
    const directory = temporaryDirectory()
    const walrus = await openLog(directory, { shared: true })
    const [topic, queue] = await Promise.all([fill(walrus, 'in', 1), walrus.queue('q')])
    const { id } = await queue.add(0)
    const stuck = moduleOf(
      "export default (_, { signal }) => new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)))",
    )
    const [stage, worker] = [topic.consumer('g'), queue.work(stuck, { isolation, retryMs: [] })]
    const run = stage.each(stuck, { isolation, deadLetters: 'dead' })
    await Promise.all([stage.ready(), worker.ready()])
    await expect.poll(async () => [stage.stats().running, (await queue.get(id))?.state]).toEqual([1, 'running'])
    await Promise.all([walrus.close({ drainMs: 100 }), run, worker.closed])
    const next = await openLog(directory)
    expect((await (await next.topic('in')).describeGroup('g')).lag).toBe(1)
    expect(await valuesOf(await next.topic('dead'))).toEqual([])
    expect(await (await next.queue('q')).get(id)).toMatchObject({ state: 'waiting' })
  },
)
