// Damage in the topics of entities and journaled actors, on real files, with the runbook's remedies.

import fs from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { defineJournaledActor, type OpenOptions, type Walrus } from '@walrus-log/actors'
import { afterAll, describe, expect, test } from 'vitest'
import { openInlineLog, openLog, temporaryDirectory, untilPasses } from '../../actors/test/log/fixture.js'
import { collectWarnings } from '../../actors/test/transaction/support.js'
import { walrus } from './support/walrus-command.js'

interface List {
  add(item: string): string
  /** Sets a reminder that adds the item. */
  addTomorrow(item: string): void
  all(): string[]
}

const SEGMENT_BYTES = 4096

const defineList = (keepEvents: boolean) =>
  defineJournaledActor<List, string[], string>({
    initial: [],
    keepEvents,
    snapshotEvery: 10,
    journal: () => ({ segmentBytes: SEGMENT_BYTES }),
    apply: (items, item) => [...items, item],
    commands: (_context, { state, persist, remind }) => ({
      add: (item) => persist(item, () => `added ${item}`),
      addTomorrow: (item) => void remind('add', { afterMs: 86_400_000 }).add(item),
      all: () => state(),
    }),
  })

const [KEEPING, TRIMMING] = [true, false].map(defineList)
const listOf = (keepEvents: boolean) => (keepEvents ? KEEPING : TRIMMING)

const KEYS = ['a', 'b', 'c']
/** Large enough for a segment to hold only a few. */
const itemOf = (key: string, round: number): string => `<${key}${round}>`.padEnd(600, '.')
const itemsOf = (key: string, rounds: number): string[] => Array.from({ length: rounds }, (_, at) => itemOf(key, at))
const ROUNDS = 6

const openLists = (log: Walrus, keepEvents = true) =>
  log.entities(listOf(keepEvents), { topic: 'lists', partitions: 1, segmentBytes: SEGMENT_BYTES })

const listsOf = async (log: Walrus, keepEvents = true): Promise<string[][]> => {
  const lists = await openLists(log, keepEvents)
  return Promise.all(KEYS.map((key) => lists.get(key).ask.all()))
}

const originals = fs.mkdtempSync(path.join(os.tmpdir(), 'walrus-lists-'))
afterAll(() => fs.rmSync(originals, { recursive: true }))

/** Returns a log that has crashed. Its states cover the first `stored` rounds. The entity `b` has a reminder. */
async function crashedLists(stored: number, keepEvents = true): Promise<string> {
  const [original, dir] = [path.join(originals, `${stored}-${keepEvents}`), temporaryDirectory()]
  if (!fs.existsSync(original)) await writeLists(original, stored, keepEvents)
  fs.cpSync(original, dir, { recursive: true })
  return dir
}

async function writeLists(dir: string, stored: number, keepEvents: boolean): Promise<void> {
  const log = await openInlineLog()
  let lists = await openLists(log, keepEvents)
  await lists.get('b').ask.addTomorrow('reminded')
  for (let round = 0; round < ROUNDS; round++) {
    for (const key of KEYS)
      await lists
        .get(key)
        .ask.with({ id: `id ${round}` })
        .add(itemOf(key, round))
    if (round !== stored - 1) continue
    await lists.close()
    lists = await openLists(log, keepEvents)
  }
  await log.backup(dir)
  await log.close()
  // The first opening of a backup counts as a loss.
  const copy = await openInlineLog(dir)
  for (const { name } of await copy.topics()) await copy.topic(name)
  await copy.close()
}

/** The first segment that has the text. */
function segmentWith(dir: string, topic: string, text: string): string {
  const folder = path.join(dir, 'default', topic, '0')
  const files = fs.readdirSync(folder).filter((name) => name.endsWith('.log'))
  return files
    .sort()
    .map((name) => path.join(folder, name))
    .find((file) => fs.readFileSync(file).includes(text))!
}

function flipBit(dir: string, topic: string, text: string): void {
  const file = segmentWith(dir, topic, text)
  const bytes = fs.readFileSync(file)
  bytes[bytes.indexOf(text)] ^= 1
  fs.writeFileSync(file, bytes)
}

/** Returns a function that puts the segment back. */
function removeSegment(dir: string, topic: string, text: string): () => void {
  const [file, away] = [segmentWith(dir, topic, text), path.join(temporaryDirectory(), 'segment')]
  fs.renameSync(file, away)
  return () => fs.renameSync(away, file)
}

async function repair(dir: string, mode: string): Promise<void> {
  expect((await walrus(['verify', '--repair', mode, '--dir', dir])).code).toBe(1)
  expect((await walrus(['verify', '--dir', dir])).code).toBe(0)
}

/** Expects these lists, that the reminder and a new message are handled, and that the next start has nothing to report. */
async function expectRunning(
  dir: string,
  expected: string[][],
  warnings: string[],
  warning: string,
  keepEvents = true,
) {
  const report: OpenOptions['onEvent'] = (event) =>
    void (event.type === 'log-diverged' && warnings.push(`${event.topic} diverged: ${event.reason}`))
  const log = await openInlineLog(dir, { onEvent: report })
  expect(await listsOf(log, keepEvents)).toEqual(expected)
  expect(warnings.join('\n')).toContain(warning)
  const lists = await openLists(log, keepEvents)
  expect(await (await log.storedEntities('lists')).runReminder('b', 'add')).toBe(true)
  await untilPasses(async () => expect(await lists.get('b').ask.all()).toContain('reminded'))
  await lists.get('a').ask.add('new')
  await log.close()
  warnings.length = 0
  const [a, b, c] = expected
  const next = await openInlineLog(dir, { onEvent: report })
  expect(await listsOf(next, keepEvents)).toEqual([[...a, 'new'], [...b, 'reminded'], c])
  expect(warnings).toEqual([])
}

const INTACT = KEYS.map((key) => itemsOf(key, ROUNDS))

describe('entities run again after a repair, and report the loss', () => {
  test.each([
    ['skip', 'lists/0 has lost offsets', [INTACT[0].toSpliced(3, 1), INTACT[1], INTACT[2]]],
    ['truncate', 'lists diverged: damage', KEYS.map((key) => itemsOf(key, 3))],
  ])('--repair %s of an event', async (mode, warning, expected) => {
    const [warnings, dir] = [collectWarnings(), await crashedLists(2)]
    flipBit(dir, 'lists', '<a3>')
    await repair(dir, mode)
    await expectRunning(dir, expected, warnings, warning)
  })

  test.each(['skip', 'truncate'])('--repair %s of a state loses nothing if the events were kept', async (mode) => {
    const [warnings, dir] = [collectWarnings(), await crashedLists(4)]
    flipBit(dir, 'lists.states', '<b0>')
    await repair(dir, mode)
    await expectRunning(dir, INTACT, warnings, 'the states are rebuilt from the events')
  })

  test.each(['skip', 'truncate'])(
    '--repair %s of a state keeps the later events if the others were trimmed',
    { tags: 'deep' },
    async (mode) => {
      const [warnings, dir] = [collectWarnings(), await crashedLists(4, false)]
      flipBit(dir, 'lists.states', '<c0>')
      await repair(dir, mode)
      await expectRunning(dir, INTACT.with(2, INTACT[2].slice(4)), warnings, 'are trimmed, so an entity', false)
    },
  )

  test.each([
    ['skip', 'lists.answers/0 has lost offsets'],
    ['truncate', 'lists.answers diverged: damage'],
  ])('--repair %s of an answer', { tags: 'deep' }, async (mode, warning) => {
    const [warnings, dir] = [collectWarnings(), await crashedLists(2)]
    flipBit(dir, 'lists.answers', '<a3>')
    await repair(dir, mode)
    await expectRunning(dir, INTACT, warnings, warning)
  })

  test.each(['skip', 'truncate'])(
    "--repair %s of a shared log's inbox loses nothing",
    { tags: 'deep' },
    async (mode) => {
      const dir = temporaryDirectory()
      // A message of this size is not relayed.
      const items = ['<first>', '<second>'].map((item) => item.padEnd(3 * 1024 * 1024))
      const before = await openLog(dir, { shared: true })
      for (const item of items) await (await openLists(before)).get('a').ask.add(item)
      await before.close()
      flipBit(dir, 'lists.inbox', '<first>')
      await repair(dir, mode)
      const { ask } = (await openLists(await openLog(dir, { shared: true }))).get('a')
      await ask.add(items[0])
      expect((await ask.all()).map((item) => item.trim())).toEqual(['<first>', '<second>', '<first>'])
    },
  )
})

describe.each([
  ['lists', '<a0>', 0],
  ['lists', '<a3>', 2],
  ['lists.states', '<a0>', 4],
  ['lists.states', '<c0>', 4],
  ['lists.answers', '<a0>', 0],
  ['lists.answers', '<a3>', 2],
])('if %s lacks the segment with %s', { tags: 'deep' }, (topic, text, stored) => {
  test('entities wait, and lose nothing once it is back', async () => {
    const dir = await crashedLists(stored)
    const putBack = removeSegment(dir, topic, text)
    const outcome = await openInlineLog(dir)
      .then((log) => listsOf(log).finally(() => log.close()))
      .catch((error) => error)
    expect(outcome).toMatchObject({ code: 'SEGMENT_CORRUPT' })
    putBack()
    const log = await openInlineLog(dir)
    const { ask } = (await openLists(log)).get('a')
    for (const [round, item] of INTACT[0].entries())
      expect(await ask.with({ id: `id ${round}` }).add('again')).toBe(`added ${item}`)
    expect(await listsOf(log)).toEqual(INTACT)
  })

  test('entities run again after --repair skip', async () => {
    const [warnings, dir] = [collectWarnings(), await crashedLists(stored)]
    removeSegment(dir, topic, text)
    await repair(dir, 'skip')
    const lists = await listsOf(await openInlineLog(dir))
    expect(lists.map((items) => items.at(-1))).toEqual(INTACT.map((items) => items.at(-1)))
    expect(warnings.join('\n')).toContain(`${topic}/0 has lost offsets`)
  })
})

describe('a journaled actor', () => {
  const spawnList = (log: Walrus, keepEvents: boolean) => log.spawn(listOf(keepEvents), { name: 'list' })

  /** A snapshot follows the tenth item. */
  async function journalOf(keepEvents: boolean): Promise<string> {
    const dir = temporaryDirectory()
    const log = await openInlineLog(dir)
    const { ask } = await spawnList(log, keepEvents)
    for (const item of itemsOf('a', 19)) await ask.add(item)
    await log.close()
    return dir
  }
  const ITEMS = itemsOf('a', 19)

  test.each([
    ['skip', 'an event', '<a12>', ITEMS.toSpliced(12, 1), 'offsets 13 to 13'],
    ['skip', 'its only snapshot', 'snapshot', ITEMS.slice(10), 'offsets 0 to 9'],
    ['truncate', 'its only snapshot', 'snapshot', [], 'offsets 0 to'],
  ])('runs again after --repair %s of %s, and reports the loss', async (mode, _, text, expected, warning) => {
    const [warnings, dir] = [collectWarnings(), await journalOf(false)]
    flipBit(dir, 'journal.list', text)
    await repair(dir, mode)
    const log = await openInlineLog(dir)
    await (await spawnList(log, false)).ask.add('new')
    await log.close()
    expect(await (await spawnList(await openInlineLog(dir), false)).ask.all()).toEqual([...expected, 'new'])
    expect(warnings.join('\n')).toContain(`journal journal.list has lost ${warning}`)
  })

  test('does not start without a segment, and loses nothing once it is back', async () => {
    const dir = await journalOf(true)
    const putBack = removeSegment(dir, 'journal.list', '<a11>')
    const start = async (log: Walrus) => (await spawnList(log, true)).ask.all()
    const outcome = await openInlineLog(dir)
      .then((log) => start(log).finally(() => log.close()))
      .catch((error) => error)
    expect(outcome).toBeInstanceOf(Error)
    putBack()
    expect(await start(await openInlineLog(dir))).toEqual(ITEMS)
  })
})
