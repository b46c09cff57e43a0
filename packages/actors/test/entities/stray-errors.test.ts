import { expect, onTestFinished, test, vi } from 'vitest'
import type { Entities, Walrus } from '#actors/index.js'
import { openLog, readAll } from '../log/fixture.js'
import { PATIENT } from './fixture.js'

const CARELESS = new URL('../workers/entity-careless.js', import.meta.url)

type Careless = Record<'reject' | 'throwLater' | 'rejectAndReturn' | 'wait' | 'go' | 'thread' | 'count', () => number>

async function setUp() {
  const warned = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warned.mockRestore())
  const walrus: Walrus = await openLog()
  const kind = await walrus.entities(CARELESS, { topic: 'careless', threads: 1, partitions: 1 })
  const entities = kind as unknown as Entities<Careless>
  const warnings = (): string => warned.mock.calls.map(([message]) => message).join('\n')
  return { walrus, entities, warnings, ask: (key: string) => entities.get(key).ask.with(PATIENT) }
}

test("an uncaught error fails the entity that caused it, and does not affect another entity's running handler", async () => {
  const { ask, warnings } = await setUp()
  const thread = await ask('one').thread()
  await ask('one').rejectAndReturn()
  await expect.poll(warnings).toMatch(/an entity of careless .*an untraced rejection/)
  const waiting = ask('other').wait()
  await expect(ask('one').reject()).rejects.toMatchObject({ cause: { message: 'a stray rejection' } })
  await expect(ask('one').throwLater()).rejects.toMatchObject({ cause: { message: 'a stray exception' } })
  await ask('one').go()
  await waiting
  expect(await ask('one').thread()).toBe(thread)
  await expect.poll(warnings).toMatch(/"one" .*a stray rejection\n.*"one" .*a stray exception/)
})

test('an entity type survives any number of thread exits, and only the record that causes them becomes a dead letter', async () => {
  const { walrus, entities, ask, warnings } = await setUp()
  const keys = Array.from({ length: 10 }, (_, index) => `key ${index}`)
  const producer = (await walrus.topic<string>('payments', { codec: 'json' })).producer()
  await Promise.all(keys.map((key, index) => producer.append(index === 0 ? 'bad' : 'good', { key })))
  // Three attempts kill the thread nine times, which is one more than an actor's restart limit.
  const options = { group: 'billing', retryMs: [0, 0], deadLetters: 'dead' }
  const subscription = await walrus.subscribe('payments', entities, options)
  await expect.poll(() => subscription.lag()).toBe(0)
  expect((await readAll(await walrus.topic('dead'))).map(({ value }) => value)).toEqual(['bad'])
  expect(await Promise.all(keys.map((key) => ask(key).count()))).toEqual(keys.map((_, index) => Math.min(index, 1)))
  expect(warnings()).toMatch(/entities of careless has ended, and will be restarted: .*code 7/)
})
