import { defineJournaledActor, Walrus } from '@walrus-log/actors'
import { expect, onTestFinished, test } from 'vitest'
import { reminderText } from '#command/on-call/entity.js'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { walrus } from './support/walrus-command.js'

const tab = defineJournaledActor<
  { add(euros: number): void; addLater(euros: number): void },
  { euros: number },
  number
>({
  initial: { euros: 0 },
  apply: (state, euros) => ({ euros: state.euros + euros }),
  commands: (_context, { persist, remind }) => ({
    add: (euros) => persist(euros),
    addLater: (euros) => void remind('tip', { at: Date.UTC(2100, 0) }).add(euros),
  }),
})

test('walrus entity lists and reads the entities of a log that is open elsewhere, and shows the events after the last snapshot', async () => {
  const dir = temporaryDirectory()
  const log = await Walrus.open(dir, { writers: 'inline' })
  onTestFinished(() => log.close())
  const add = async (keys: string[]) => {
    const tabs = await log.entities(tab, { topic: 'tabs', partitions: 1 })
    for (const key of keys) await tabs.get(key).ask.with({ timeoutMs: 60_000 }).add(2)
    return tabs
  }
  await (await add(['ada', 'bob\u001b'])).close()
  await add(['ada'])
  const entity = (...words: string[]) => walrus(['entity', ...words, '--dir', dir])

  expect((await entity('list', 'tabs')).stdout).toMatch(/ada\W+0\W+1\W+1\W+0\W+bob\\u001b\W+0\W+1\W+0\W+0/)
  expect(JSON.parse((await entity('list', 'tabs', '--limit', '1', '--json')).stdout)).toEqual({
    dir,
    topic: 'tabs',
    entities: [{ key: 'ada', partition: 0, version: 1, eventsAfterState: 1, reminders: 0 }],
    hasMore: true,
  })
  expect((await entity('get', 'tabs', 'ada')).stdout).toMatch(
    /Last snapshot; 1 event follows:\n.* v1 {2}\{"euros":2\}\nEvents.*\n.* 2\n$/,
  )
  await log.close()
  expect(JSON.parse((await entity('get', 'tabs', 'ada', '--json')).stdout).entity).toMatchObject({
    isCurrent: true,
    state: { value: { euros: 4 } },
  })
  expect(await entity('get', 'tabs', 'eve')).toEqual({
    code: 1,
    stdout: '',
    stderr: 'There is no entity "eve" in tabs\n',
  })
})

test("a reminder's line shows its calendar and its last run", () => {
  const calendar = { cron: '0 2 1 * *', timeZone: 'Europe/Berlin', missed: 'each', lastAt: Date.UTC(2030, 0) } as const
  expect(
    reminderText({ name: 'bill', at: 0, method: 'add', args: { form: 'json', text: '[3]' }, ...calendar }),
  ).toMatch(/^bill: add\(3\), cron '0 2 1 \* \*' in Europe\/Berlin, runs each missed call, last run 2030-01-01\S+$/)
})

test('walrus entity shows pending reminders and omits deleted keys, both before and after the states are stored', async () => {
  const dir = temporaryDirectory()
  const log = await Walrus.open(dir, { writers: 'inline' })
  onTestFinished(() => log.close())
  const first = await log.entities(tab, { topic: 'tabs', partitions: 1 })
  for (const key of ['ada', 'bob', 'eve']) await first.get(key).ask.with({ timeoutMs: 60_000 }).add(2)
  await first.close()
  const tabs = await log.entities(tab, { topic: 'tabs', partitions: 1 })
  await tabs.get('ada').ask.with({ timeoutMs: 60_000 }).addLater(3)
  await Promise.all([tabs.delete('bob'), tabs.delete('eve')])
  await tabs.get('eve').ask.with({ timeoutMs: 60_000 }).add(7)
  const entity = async (...words: string[]) => (await walrus(['entity', ...words, '--dir', dir])).stdout
  for (const isOpen of [true, false]) {
    expect(JSON.parse(await entity('list', 'tabs', '--json')).entities).toMatchObject([
      { key: 'ada', eventsAfterState: 0, reminders: 1 },
      { key: 'eve', eventsAfterState: isOpen ? 1 : 0, reminders: 0 },
    ])
    expect(await entity('get', 'tabs', 'ada')).toMatch(
      /Current state:\n.*\nReminders:\n {2}2100-01-01\S+ {2}tip: add\(3\)\n$/,
    )
    expect(JSON.parse(await entity('get', 'tabs', 'eve', '--json')).entity.state?.value).toEqual(
      isOpen ? undefined : { euros: 7 },
    )
    expect(JSON.parse(await entity('get', 'tabs', 'bob', '--json')).entity).toBeNull()
    await log.close()
  }
})
