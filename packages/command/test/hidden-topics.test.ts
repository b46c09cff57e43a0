// Damage in the topics that hold scheduled records, transactions and cursors, on real files, with the runbook's remedies.

import { spawnSync } from 'node:child_process'
import fs from 'node:fs'
import path from 'node:path'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { openInlineLog, openLog, temporaryDirectory, untilPasses } from '../../actors/test/log/fixture.js'
import { codeOf, collectWarnings, FAULTY, fill, inject, valuesOf } from '../../actors/test/transaction/support.js'
import { walrus } from './support/walrus-command.js'

const [SCHEDULED, STAGED, CURSORS] = ['__walrus_scheduled', '__walrus_staged', '__cursors']
const YEAR_MS = 365 * 24 * 3_600_000
const NAMES = ['first', 'second', 'third']

type Log = Awaited<ReturnType<typeof openInlineLog>>

const openShared: typeof openInlineLog = (dir, options) => openLog(dir, { shared: true, ...options })

function segmentsOf(dir: string, topic: string): string[] {
  const folder = path.join(dir, 'default', topic, '0')
  const names = fs.readdirSync(folder).filter((name) => name.endsWith('.log'))
  return names.sort().map((name) => path.join(folder, name))
}

/** Flips a bit where the text first occurs. Returns a function that puts the intact file back. */
function damage(dir: string, topic: string, text: string): () => void {
  const [file] = segmentsOf(dir, topic)
  const intact = fs.readFileSync(file)
  const bytes = Buffer.from(intact)
  expect(bytes.includes(text)).toBe(true)
  bytes[bytes.indexOf(text)] ^= 1
  fs.writeFileSync(file, bytes)
  return () => fs.writeFileSync(file, intact)
}

async function repair(dir: string, mode: string): Promise<void> {
  expect((await walrus(['verify', '--repair', mode, '--dir', dir])).code).toBe(1)
  expect((await walrus(['verify', '--dir', dir])).code).toBe(0)
}

/** Has two appended and three pending records, three transactions that are committed but not appended, and a group at its end. */
async function busyLog(): Promise<string> {
  const dir = temporaryDirectory()
  const log = await openInlineLog(dir, FAULTY)
  const mails = await log.topic<string>('mails', { codec: 'json' })
  for (const name of NAMES) await mails.schedule(`${name} mail`, { id: name, afterMs: YEAR_MS })
  for (const [index, name] of ['early', 'late'].entries()) {
    await mails.schedule(name, { at: 0 })
    await untilPasses(async () => expect((await mails.stats()).scheduled).toBe(NAMES.length))
    expect(await valuesOf(mails)).toHaveLength(index + 1)
  }
  const invoices = await log.topic<string>('invoices', { codec: 'json' })
  const orders = await fill(log, 'orders', 3)
  inject(dir, { topic: 'invoices', call: 'write', action: 'ENOSPC' })
  const commits = NAMES.map((name) => codeOf(log.transaction((tx) => tx.append(invoices, `${name} invoice`))))
  expect(await Promise.all(commits)).toEqual(NAMES.map(() => 'UNKNOWN_OUTCOME'))
  await orders.consumer('packing', { follow: false }).each(() => {})
  await log.close()
  inject(dir)
  return dir
}

/** Uses each service, and returns everything that it has handled. */
async function use(log: Log) {
  const [mails, invoices] = [await log.topic<string>('mails'), await log.topic<string>('invoices')]
  for (const { id } of (await mails.scheduled()).records) await mails.runScheduled(id)
  await mails.schedule('new', { at: 0 })
  await untilPasses(async () => expect((await mails.stats()).scheduled).toBe(0))
  await log.transaction((tx) => tx.append(invoices, 'new'))
  const packed: number[] = []
  const orders = await log.topic<number>('orders')
  await orders.consumer('packing', { follow: false }).each(({ value }) => void packed.push(value))
  return { mails: (await valuesOf(mails)).sort(), invoices: await valuesOf(invoices), packed }
}

describe.each([
  ['plain', openInlineLog, []],
  ['shared', openShared, ['deep']],
] as const)('in a %s log with damage in each hidden topic', (_, open, only) => {
  const tags = [...only]

  async function damagedLog() {
    const warnings = collectWarnings()
    // A shared log's owner runs in a worker, whose warnings arrive as output.
    const spy = vi.spyOn(process.stderr, 'write').mockImplementation((text) => warnings.push(String(text)) > 0)
    onTestFinished(() => spy.mockRestore())
    const dir = await busyLog()
    const undos = [damage(dir, SCHEDULED, 'second mail'), damage(dir, STAGED, 'second invoice')]
    undos.push(damage(dir, CURSORS, 'packing'))
    warnings.length = 0
    const untilWarned = (text: string) => untilPasses(() => expect(warnings.join('\n')).toContain(text))
    return { dir, undos, warnings, untilWarned }
  }

  test.each(['--repair skip', "recovery: 'skip'"])('%s keeps the rest, and reports the loss', { tags }, async (how) => {
    const { dir, warnings, untilWarned } = await damagedLog()
    if (how === '--repair skip') await repair(dir, 'skip')
    const log = await open(dir, how === '--repair skip' ? {} : { recovery: 'skip' })
    const mails = ['early', 'first mail', 'late', 'new', 'third mail']
    const invoices = ['first invoice', 'third invoice', 'new']
    expect(await use(log)).toEqual({ mails, invoices, packed: [] })
    for (const topic of [SCHEDULED, STAGED, CURSORS]) await untilWarned(`${topic} has lost offsets`)
    await log.close()
    warnings.length = 0
    expect((await use(await open(dir))).mails).toEqual([...mails, 'new'].sort())
    expect(warnings.filter((warning) => warning.includes(SCHEDULED))).toEqual([])
  })

  test('--repair truncate keeps what precedes the damage, and reports the loss', { tags }, async () => {
    const { dir, untilWarned } = await damagedLog()
    await repair(dir, 'truncate')
    const mails = ['early', 'first mail', 'late', 'new']
    expect(await use(await open(dir))).toEqual({ mails, invoices: ['first invoice', 'new'], packed: [0, 1, 2] })
    for (const topic of [SCHEDULED, STAGED]) await untilWarned(`topic '${topic}': its records from offset`)
    await untilWarned(`${CURSORS} has lost offsets`)
  })

  test("recovery: 'strict' says why it waits, and loses nothing once the files are back", { tags }, async () => {
    const { dir, undos, untilWarned } = await damagedLog()
    const log = await open(dir)
    for (const topic of [SCHEDULED, CURSORS]) await untilWarned(segmentsOf(dir, topic)[0])
    undos.pop()!()
    await untilWarned(segmentsOf(dir, STAGED)[0])
    for (const undo of undos) undo()
    const mails = ['early', 'first mail', 'late', 'new', 'second mail', 'third mail']
    expect(await use(log)).toEqual({ mails, invoices: [...NAMES.map((name) => `${name} invoice`), 'new'], packed: [] })
  })
})

test('records are not appended again after a repair has skipped the entry that appended them', async () => {
  collectWarnings()
  const dir = await busyLog()
  damage(dir, SCHEDULED, 'digests')
  await repair(dir, 'skip')
  const { mails } = await use(await openInlineLog(dir))
  expect(mails).toEqual(['early', 'first mail', 'late', 'new', 'second mail', 'third mail'])
})

test.each(['put back', 'repaired'])(
  'the scheduled records of other segments run while one is missing, until it is %s',
  { tags: 'deep' },
  async (how) => {
    const warnings = collectWarnings()
    const [dir, aside] = [temporaryDirectory(), temporaryDirectory()]
    const first = await openInlineLog(dir)
    const large = await first.topic<string>('mails', { codec: 'utf8' })
    for (const id of ['0', '1', '2', '3', '4']) await large.schedule(id.repeat(5_000_000), { id, afterMs: YEAR_MS })
    await first.close()
    const files = ['.log', '.index'].map((suffix) => segmentsOf(dir, SCHEDULED)[1].replace(/\.log$/, suffix))
    for (const file of files) fs.renameSync(file, path.join(aside, path.basename(file)))
    if (how === 'repaired') await repair(dir, 'skip')
    const mails = await (await openInlineLog(dir)).topic<string>('mails')
    const run = (id: string): Promise<string> => codeOf(mails.runScheduled(id))
    expect(await run('4')).toBe('resolved')
    if (how === 'repaired') expect(warnings.join()).toMatch(/has lost \d pending records of topic mails/)
    else {
      expect(await run('1')).toBe('SEGMENT_CORRUPT')
      for (const file of files) fs.renameSync(path.join(aside, path.basename(file)), file)
    }
    // The first segment goes missing too, while the log is open.
    if (how === 'put back') {
      const [oldest] = segmentsOf(dir, SCHEDULED)
      fs.renameSync(oldest, path.join(aside, 'oldest'))
      expect(await run('0')).toBe('SEGMENT_CORRUPT')
      fs.renameSync(path.join(aside, 'oldest'), oldest)
    }
    for (const id of ['0', '1', '2', '3']) expect(await run(id)).toBe('resolved')
    await untilPasses(async () => expect((await mails.stats()).scheduled).toBe(0))
    const appended = (await valuesOf(mails)).map(([id]) => id).join('')
    expect(appended).toBe(how === 'repaired' ? '4023' : '40123')
  },
)

test('scheduled records that have filled the disk can be cancelled, which makes room', { tags: 'deep' }, async ({
  skip,
}) => {
  const dir = temporaryDirectory()
  if (spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=80m', 'tmpfs', dir]).status !== 0)
    skip('no disk can be mounted here')
  // These hooks run in reverse order, so the log is closed before the unmount.
  onTestFinished(() => void spawnSync('umount', ['-l', dir]))
  const open = async () => {
    const log = await openInlineLog(dir)
    return { log, mails: await log.topic<string>('mails', { codec: 'utf8' }) }
  }
  let { log, mails } = await open()
  const schedule = (id: number): Promise<string> =>
    codeOf(mails.schedule(String(id).padEnd(1_000_000), { id: `m${id}`, afterMs: YEAR_MS }))
  let count = 0
  while ((await schedule(count)) === 'resolved') count++
  await log.close()
  ;({ log, mails } = await open())
  expect(await schedule(count)).toBe('DISK_FULL')
  // The oldest records stay, so they must be copied before anything can be trimmed.
  const kept = Math.floor(count / 3)
  for (let id = kept; id < count; id++) expect(await mails.cancelScheduled(`m${id}`)).toBe(true)
  await untilPasses(async () => expect(await schedule(kept)).toBe('resolved'))
  expect((await mails.stats()).scheduled).toBe(kept + 1)
  await mails.runScheduled('m0')
  await untilPasses(async () => expect((await valuesOf(mails)).map(Number)).toEqual([0]))
})
