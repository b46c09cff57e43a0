import { expect, test } from 'vitest'
import { defineActor, defineJournaledActor, type SubscribedRecord, type TestKit, withTestKit } from '#actors/index.js'
import { readAll } from '../log/fixture.js'

interface Worker {
  onRecords(records: readonly SubscribedRecord<string>[]): void
}

/** Creates three records whose keys equal their values. The handler for 'hangs' never returns. */
async function jobsOf({ walrus }: TestKit) {
  const topic = await walrus.topic<string>('jobs', { codec: 'utf8' })
  for (const value of ['a', 'hangs', 'b']) await topic.producer().append(value, { key: value })
  const startMs = Date.now()
  const calls: string[] = []
  const onRecords = async ([{ value }]: readonly SubscribedRecord<string>[]): Promise<void> => {
    calls.push(`${value}@${Date.now() - startMs}`)
    if (value === 'hangs') await new Promise(() => {})
  }
  const entity = defineJournaledActor<Worker, number, number>({
    initial: 0,
    apply: (state) => state,
    commands: () => ({ onRecords }),
  })
  return { topic, calls, onRecords, entity, entities: () => walrus.entities(entity, { topic: 'workers' }) }
}

test('an entity subscription respects its rate limit, and dead-letters a record that times out', () =>
  withTestKit(async (kit) => {
    const { calls, entities } = await jobsOf(kit)
    const options = { group: 'g', timeoutMs: 5000, ratePerSecond: 1, retryMs: [], deadLetters: 'dead' }
    const subscription = await kit.walrus.subscribe('jobs', await entities(), options)
    await kit.advance(7000)
    expect(calls).toEqual(['a@0', 'hangs@1000', 'b@2000'])
    expect(await readAll(await kit.walrus.topic('dead'))).toMatchObject([{ value: 'hangs' }])
    expect(await subscription.lag()).toBe(0)
    await kit.crash()
  }))

test('in a cluster, only the record that was running in every crash becomes a dead letter', () =>
  withTestKit(async (kit) => {
    const { entity } = await jobsOf(kit)
    for (let crashes = 0; crashes < 6; crashes++) {
      const entities = await kit.walrus.entities(entity, { topic: 'workers' })
      await kit.walrus.subscribe('jobs', entities, { group: 'g', deadLetters: 'dead' })
      await kit.advance(100)
      await kit.crash()
    }
    expect(await readAll(await kit.walrus.topic('dead'))).toMatchObject([
      { value: 'hangs', headers: { 'walrus-dead-letter': { error: expect.stringContaining('HANDLER_CRASHED') } } },
    ])
  }))

test.each([
  ['entities', 1],
  ['an actor', 2],
])('a subscription that delivers to %s stops at its deadline, and does not commit unanswered records', (kind, lag) =>
  withTestKit(async (kit) => {
    const { topic, onRecords, entities } = await jobsOf(kit)
    const { walrus } = kit
    const subscription =
      kind === 'entities'
        ? await walrus.subscribe('jobs', await entities(), { group: 'g', retryMs: [], deadLetters: 'dead' })
        : await walrus.subscribe('jobs', await walrus.spawn(defineActor<Worker>(() => ({ onRecords }))), {
            group: 'g',
            recordsMax: 1,
          })
    await kit.advance(100)
    expect(await kit.until(subscription.stop({ deadlineMs: 200 }), 200)).toEqual({ reason: 'stopped' })
    expect((await topic.stats()).groups).toMatchObject([{ members: 0, lag }])
    await kit.crash()
  }),
)
