// A shard crashes after it has stored a later message's event, but before an earlier message's answer is durable.

import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { checkEntitiesOptions, type EntitiesOptions } from '#actors/entities/entities-options.js'
import { entityOptionsOf, keyText } from '#actors/entities/entity-type.js'
import { PartitionRoutes } from '#actors/entities/routing/partition-routes.js'
import { Senders } from '#actors/entities/routing/senders.js'
import { defineRunner } from '#actors/entities/runner.js'
import type { EntityLog, SoleWriter } from '#actors/entities/storage/entity-log.js'
import { storedEntitiesOf } from '#actors/entities/storage/stored-entities.js'
import { defineJournaledActor } from '#actors/journal/define-journaled-actor.js'
import { unpack } from '#actors/log/values/msgpack.js'
import { TestSystem } from '#actors/testkit/test-system.js'
import { randomOf } from '../../../core/test/support/random.js'
import { Link, SimulatedEntityLog } from '../journal/simulation/simulated-kind-log.js'
import { settle } from '../journal/simulation/worlds.js'
import type { Definition } from './simulated-type.js'

const TOMORROW = { afterMs: 86_400_000 }

async function cartScene(given: Partial<EntitiesOptions> = {}, reentrant = true) {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warn.mockRestore())
  const log = new SimulatedEntityLog(randomOf(1), 1, true)
  const sending = new TestSystem({ settle })
  const cart = new Senders(new PartitionRoutes(sending.kernel(0), log.viewOf(new Link())), async () => {}).get('ada')
  let isFirstShard = true
  const definition: Definition = {
    reentrant,
    initial: [],
    apply: (items: string[], { added, removed }) =>
      added ? [...items, added] : items.filter((one) => one !== removed),
    commands(_context, { state, persist, remind, cancelReminder }) {
      const remove = (item: string) => state().includes(item) && persist({ removed: item }, () => true)
      return {
        add: (item: string) => persist({ added: item }, () => true),
        remove,
        removeLater: (item: string) => Promise.resolve(item).then(remove),
        addOnSecondThought: (item: string) => isFirstShard || persist({ added: item }),
        buy(item: string) {
          if (!state().includes(item)) throw new Error('not in the cart')
          return persist({ removed: item })
        },
        items: state,
        remind: (name: string) => void remind(name, TOMORROW).items(),
        cancel: (name: string) => void cancelReminder(name),
        remindSlowly(name: string) {
          remind(name, TOMORROW).items()
          return isFirstShard ? new Promise(() => {}) : Promise.resolve()
        },
      }
    },
  }
  const options = entityOptionsOf(defineJournaledActor(definition))
  const settings = checkEntitiesOptions({ topic: 'lists', ...given })
  let losesAnswers = false

  function viewOf(link: Link): EntityLog {
    const view = log.viewOf(link)
    const [partition] = view.partitions
    const lossy = (writer: SoleWriter): SoleWriter => ({
      ...writer,
      append: (records) => (losesAnswers ? new Promise(() => {}) : writer.append(records)),
    })
    const answers = { ...partition.answers, take: () => partition.answers.take().then(lossy) }
    return { ...view, partitions: [{ ...partition, answers }] }
  }
  function start() {
    const [link, system] = [new Link(), new TestSystem({ settle })]
    const runner = system.spawn(defineRunner<undefined>(() => ({ options, settings, log: viewOf(link) })))
    runner.tell.open()
    return { link, system, runner }
  }
  let running = start()
  async function run<Result>(awaited?: Promise<Result>): Promise<Result | undefined> {
    for (let hasWork = true; hasWork;) {
      await sending.run()
      await running.system.run()
      for (hasWork = false; log.step();) hasWork = true
    }
    return awaited
  }
  const ask = (method: string, item?: string, id?: string): Promise<unknown> =>
    cart.request(method, [item], id, { timeoutMs: Number.POSITIVE_INFINITY }).catch((error) => error)
  function crash(): void {
    running.link.isDead = true
    log.evict(running.link)
    isFirstShard = false
    losesAnswers = false
    running = start()
  }
  await run()
  await run(ask('items'))
  const [{ events, states }] = log.partitions
  const stored = storedEntitiesOf(
    'lists',
    log.viewOf(new Link()).partitions,
    () => Promise.reject(new Error('only reads')),
    () => {},
  )
  return {
    log,
    ask,
    run,
    crash,
    events,
    /** Resolves to the answers of the next shard. */
    async acrossCrash(send: () => Promise<unknown>[]): Promise<unknown[] | undefined> {
      losesAnswers = true
      const answers = Promise.all(send())
      await run()
      crash()
      return run(answers)
    },
    reminders: async () => (await run(stored.reminders()))!.reminders.map(({ name }) => name),
    /** Stops the shard, and returns what the stored state remembers of messages. */
    async remembered(): Promise<unknown> {
      await run(running.system.kernel(0).stop(running.runner))
      const done = states.records.findLast(({ key }) => keyText(key!) === 'ada')!.headers!['done']
      return done && unpack(done as Uint8Array)
    },
  }
}

describe.each([
  ['its events', {}],
  ['its stored state', { replayMax: 2 }],
])('if the next shard loads the entity from %s', (_from, settings) => {
  test('messages that stored nothing keep their place before a later event, and are forgotten once answered', async () => {
    const { ask, run, acrossCrash, remembered } = await cartScene(settings)
    const send = () => [ask('add', 'milk'), ask('remove', 'tea'), ask('items'), ask('add', 'tea'), ask('items')]
    expect(await acrossCrash(send)).toEqual([true, false, ['milk'], true, ['milk', 'tea']])
    expect(await run(ask('items'))).toEqual(['milk', 'tea'])
    expect(await remembered()).toBeUndefined()
  })

  test('a change of a reminder counts, unless a later message has changed that reminder', async () => {
    const { ask, acrossCrash, reminders } = await cartScene(settings)
    await acrossCrash(() => [ask('cancel', 'first'), ask('remindSlowly', 'second'), ask('remind', 'first')])
    expect((await reminders()).sort()).toEqual(['first', 'second'])
  })
})

test('a message with an id keeps its place', async () => {
  const { ask, acrossCrash, remembered } = await cartScene()
  expect(await acrossCrash(() => [ask('remove', 'tea', 'one'), ask('add', 'tea', 'two')])).toEqual([false, true])
  expect(await remembered()).not.toHaveProperty('overtaken')
})

test('a message that failed fails again', async () => {
  const { ask, run, acrossCrash } = await cartScene()
  const answers = await acrossCrash(() => [ask('buy', 'tea'), ask('add', 'tea')])
  expect(answers).toMatchObject([{ code: 'ACTOR_FAILED', cause: { message: 'not in the cart' } }, true])
  expect(await run(ask('items'))).toEqual(['tea'])
})

test('a handler that persists only in its second run is refused', async () => {
  const { ask, run, acrossCrash } = await cartScene()
  const answers = await acrossCrash(() => [ask('addOnSecondThought', 'milk'), ask('add', 'tea')])
  expect(answers).toMatchObject([{ code: 'ACTOR_FAILED', message: expect.stringContaining('stored no event') }, true])
  expect(await run(ask('items'))).toEqual(['tea'])
})

test('with reentrant: false, a handler that awaits keeps its place', async () => {
  const { ask, run, acrossCrash } = await cartScene({}, false)
  expect(await acrossCrash(() => [ask('removeLater', 'tea'), ask('add', 'tea')])).toEqual([false, true])
  expect(await run(ask('items'))).toEqual(['tea'])
})

test('a control record lists a burst of messages, so that the event stays small', async () => {
  const { ask, events, acrossCrash } = await cartScene()
  const removals = () => Array.from({ length: 300 }, () => ask('remove', 'tea'))
  expect(await acrossCrash(() => [...removals(), ask('add', 'tea')])).toEqual([...Array(300).fill(false), true])
  expect(events.records.map(({ value, headers }) => [value, 'overtakes' in headers!])).toEqual([
    [null, true],
    [{ added: 'tea' }, false],
  ])
})

test('a replay forgets the calls that the events of 0.7.0 list as confirmed', async () => {
  const { log, ask, run, crash, events, remembered } = await cartScene()
  for (const item of ['milk', 'tea']) await run(ask('add', item))
  const [first, second] = events.records.map(({ headers }) => headers!)
  second['confirmed'] = [first['id']]
  log.partitions[0].answers.records = []
  crash()
  await run(ask('items'))
  expect(await remembered()).toMatchObject({ begun: [expect.arrayContaining([second['id']])] })
})
