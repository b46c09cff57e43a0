import fs from 'node:fs'
import path from 'node:path'
import type { JobQueue } from '@walrus-log/actors'
import { MAY_REVISE, QUEUE_HEADER } from '@walrus-log/actors/internal/log/queue/protocol/messages.js'
import { DUE_HEADER, JOB_HEADER } from '@walrus-log/actors/internal/log/schedule/protocol.js'
import { shellWord } from '@walrus-log/core'
import { expect, test, vi } from 'vitest'
import { ingest } from '#cluster/index.js'
import type { CommandContext } from '#command/context.js'
import { exportJobs } from '#command/records/export-jobs.js'
import { watchLog } from '#command/records/watch.js'
import { openInlineLog, temporaryDirectory, untilPasses } from '../../actors/test/log/fixture.js'
import { walrus, walrusIngest } from './support/walrus-command.js'

function fileOf(name: string, text: string): string {
  const file = path.join(temporaryDirectory(), name)
  fs.writeFileSync(file, text)
  return file
}

const unfinishedOf = async (queue: JobQueue) =>
  [...(await queue.list('running')), ...(await queue.list('waiting')), ...(await queue.list('delayed'))].map(
    ({ id, input, tenant, priority, addedAt, dueAt }) => ({ id, input, tenant, priority, addedAt, dueAt }),
  )

test.each([
  ['ndjson', 'json'],
  ['csv', 'msgpack'],
] as const)('an export as %s has the unfinished jobs of a %s queue, and becomes a queue', async (format, codec) => {
  const [dir, copy] = [temporaryDirectory(), temporaryDirectory()]
  const queue = await (await openInlineLog(dir)).queue<{ does: string }>('jobs', { codec })
  await queue.addAll(
    ['finish', 'fail', 'retry', 'hang'].map((id) => ({
      id,
      input: { does: id },
      retryMs: id === 'retry' ? [3_600_000] : [],
    })),
  )
  queue.work(
    async ({ does }, { signal, save }) => {
      if (does === 'retry' || does === 'fail') await save('half')
      if (does === 'hang') await new Promise((resolve) => signal.addEventListener('abort', resolve))
      else if (does !== 'finish') throw new Error(does)
    },
    { parallel: 1 },
  )
  await untilPasses(async () =>
    expect(await queue.counts()).toMatchObject({ done: 1, failed: 1, delayed: 1, running: 1 }),
  )
  await queue.pause()
  await queue.add({ does: 'wait' }, { id: 'wait', tenant: 'acme', priority: 5 })
  await queue.add({ does: 'later' }, { id: 'later', afterMs: 3_600_000 })
  await queue.add({ does: 'twice' }, { id: 'finish' })

  const { code, stdout, stderr } = await walrus(['read', 'jobs', '--dir', dir, '--format', format])
  expect([code, ...stderr.trim().split('\n')]).toEqual([
    0,
    'left out the finished jobs of queue jobs: 1 done, 1 failed, 0 cancelled',
    'left out the failed attempts of 1 job of queue jobs; they begin again with the first',
    'left out the saved states of 1 job of queue jobs; they start from the beginning',
    'left out that queue jobs is paused; pause the copy before its workers start',
    expect.stringContaining('left out the limits'),
  ])
  const { summary } = await walrusIngest([fileOf(`jobs.${format}`, stdout), '--dir', copy])
  expect(summary).toMatchObject({ records: 4, verified: true })
  const ingested = await (await openInlineLog(copy)).queue('jobs')
  expect(await unfinishedOf(ingested)).toEqual(await unfinishedOf(queue))
  await queue.cancel('hang')
})

test('an export leaves out a cancelled job that still runs, and names the limits and recurring jobs', async () => {
  const dir = temporaryDirectory()
  const queue = await (await openInlineLog(dir)).queue<number>('jobs', { concurrency: 3, keepMax: 7 })
  await queue.addAll([
    { input: 1, id: 'wrong' },
    { input: 2, id: 'later', afterMs: 3_600_000 },
  ])
  await queue.add(3, { id: 'nightly', cron: '0 2 29 2 *' })
  const finish = await new Promise<() => void>((started) => queue.work(() => new Promise<void>(started)))
  await queue.cancel('wrong')
  const { code, stdout, stderr } = await walrus(['read', 'jobs', '--dir', dir, '--format', 'ndjson'])
  finish()
  expect([code, JSON.parse(stdout).key, ...stderr.trim().split('\n')]).toEqual([
    0,
    'later',
    'left out the finished jobs of queue jobs: 0 done, 0 failed, 1 cancelled',
    expect.stringMatching(/^left out the limits of queue jobs; open the copy with { concurrency: 3, .*keepMax: 7/),
    `left out 1 recurring or scheduled job of queue jobs; see 'walrus scheduled list jobs --dir ${shellWord(dir)}', and add them to the copy`,
  ])
  expect((await walrus(['scheduled', 'list', 'jobs', '--dir', dir])).stdout).toContain('nightly')
})

test('an import adds every exported occurrence of a schedule that skips', async () => {
  const [dir, copy] = [temporaryDirectory(), temporaryDirectory()]
  const queue = await (await openInlineLog(dir)).queue<number>('jobs')
  for (const dueMs of [1, 2]) {
    const headers = {
      [QUEUE_HEADER]: { overlap: 'skip' },
      [JOB_HEADER]: 'sync',
      [DUE_HEADER]: dueMs,
      [MAY_REVISE]: true,
    }
    await queue.topic.append(dueMs, { key: `sync@${dueMs}`, headers })
    expect(await queue.cancel(`sync@${dueMs}`)).toBe(true)
  }
  for (const id of ['sync@1', 'sync@2']) await queue.retry(id)
  const { stdout } = await walrus(['read', 'jobs', '--dir', dir, '--format', 'ndjson'])
  await walrusIngest([fileOf('jobs.ndjson', stdout), '--dir', copy])
  const ingested = await (await openInlineLog(copy)).queue('jobs')
  expect((await ingested.list('waiting')).map(({ id }) => id)).toEqual(['sync@1', 'sync@2'])
})

/** Exports the queue as NDJSON, and awaits `meanwhile` before each page of jobs is fetched. */
async function exportDuring(queue: JobQueue, meanwhile: (page: number) => Promise<unknown>): Promise<string> {
  let [text, page] = ['', 0]
  const pages = queue.admin.pages.bind(queue.admin)
  vi.spyOn(queue.admin, 'pages').mockImplementation(async function* (...given) {
    await meanwhile(page++)
    for await (const jobs of pages(...given)) {
      yield jobs
      await meanwhile(page++)
    }
  })
  const stdout = { escaped: (lines: string) => lines, write: (lines: string) => (text += lines) }
  const context = { stdout, stderr: { line() {} } } as unknown as CommandContext
  expect(
    await exportJobs(queue, { format: 'ndjson', dir: '', redriven: true }, new AbortController().signal, context),
  ).toBe(0)
  return text
}

test.each(['writable', 'read-only'])('an export of a %s log has each replaced job once', async (kind) => {
  const [dir, copy] = [temporaryDirectory(), temporaryDirectory()]
  const queue = await (await openInlineLog(dir)).queue('jobs')
  const ids = Array.from({ length: 2100 }, (_, index) => `job-${index}`)
  await queue.addAll(ids.map((id) => ({ id, input: 'old' })))
  const source = kind === 'writable' ? queue : await (await openInlineLog(dir, { readOnly: true })).queue('jobs')
  const replace = (id: string, input: string) => queue.add(input, { id, replace: true })
  const text = await exportDuring(source, async (page) => {
    if (page === 0) return
    if (page === 1) {
      for (const id of ['job-0', 'job-2050', 'job-2051']) await replace(id, 'new')
      await queue.cancel('job-2051')
    }
    // This job always stays more than a page ahead.
    await queue.addAll(Array.from({ length: 2001 }, () => ({ input: 'later' })))
    await replace('job-2060', 'moving')
  })
  const kept = ids.filter((id) => !['job-2050', 'job-2051', 'job-2060'].includes(id))
  const expected = [...kept.map((id) => [id, 'old']), ['job-2050', 'new'], ['job-2060', 'moving']]
  const { summary } = await walrusIngest([fileOf('jobs.ndjson', text), '--dir', copy])
  expect(summary).toMatchObject({ records: expected.length, verified: true })
  const ingested = await (await (await openInlineLog(copy)).queue('jobs')).list('waiting', { limit: 10_000 })
  expect(ingested.map(({ id, input }) => [id, input])).toEqual(expected)
})

test('an export has a replaced job although the queue has trimmed its record', async () => {
  const queue = await (await openInlineLog()).queue('jobs')
  await queue.add('old', { id: 'a', afterMs: 3_600_000 })
  const text = await exportDuring(queue, async (page) => {
    if (page > 0) return
    const { offset } = await queue.topic.append('first')
    await queue.add('new', { id: 'a', afterMs: 3_600_000, replace: true })
    await queue.addAll(Array.from({ length: 30 }, () => ({ input: 'x'.repeat(1024 * 1024) })))
    await queue.clear('waiting')
    await untilPasses(async () => expect((await queue.topic.stats()).partitions[0].first).toBeGreaterThan(offset + 1))
  })
  expect(text.trimEnd().split('\n')).toEqual([expect.stringContaining('"new"')])
})

test("stats --watch counts a queue's jobs, and not its entries", async () => {
  const log = await openInlineLog()
  const queue = await log.queue<number>('jobs')
  queue.work(() => {})
  const samples = watchLog(log, { topic: 'jobs', intervalMs: 1, signal: new AbortController().signal })
  await samples.next()
  for (const input of [1, 2, 3]) await queue.result((await queue.add(input)).id)
  const { topics, seconds } = (await samples.next()).value!
  expect((await queue.topic.stats()).records).toBeGreaterThan(3)
  expect(topics).toMatchObject([{ isQueue: true, records: 3, recordsPerSecond: 3 / seconds! }])
})

test('an export has the old jobs that remain only as copies', async () => {
  const dir = temporaryDirectory()
  const queue = await (await openInlineLog(dir)).queue<string>('jobs')
  await queue.add('old', { id: 'old', afterMs: 3_600_000 })
  await queue.addAll(Array.from({ length: 30 }, () => ({ input: 'x'.repeat(1024 * 1024) })))
  await queue.clear('waiting')
  await untilPasses(async () => expect((await queue.topic.stats()).partitions[0].first).toBeGreaterThan(0))
  const { stdout } = await walrus(['read', 'jobs', '--dir', dir, '--format', 'ndjson'])
  expect(JSON.parse(stdout)).toMatchObject({ walrusQueue: true, key: 'old', value: 'old' })
})

test('an export spans pages, and gives no key to a job that had none', async () => {
  const dir = temporaryDirectory()
  const queue = await (await openInlineLog(dir)).queue<number>('jobs')
  const inputs = Array.from({ length: 2100 }, (_, index) => index)
  await Promise.all(inputs.map((input) => queue.topic.append(input)))
  const read = (...words: string[]) => walrus(['read', 'jobs', '--dir', dir, '--format', 'ndjson', ...words])
  const lines = (await read()).stdout.trim().split('\n')
  expect(lines.map((line) => JSON.parse(line))).toMatchObject(inputs.map((value) => ({ key: null, value })))
  expect(await read('--from', '5')).toMatchObject({
    code: 2,
    stdout: '',
    stderr: expect.stringContaining('leave out --from'),
  })
})

test('a file that is ingested into a queue adds jobs, once, while a worker runs them', async () => {
  const log = await openInlineLog()
  const queue = await log.queue<{ n: string }, string>('jobs')
  const ran: string[] = []
  queue.work(({ n }) => `${ran.push(n)}`, { parallel: 1 })
  const files = [fileOf('jobs.ndjson', '{"n":"a"}\n{"n":"b"}\n')]
  expect(await ingest({ files, walrus: log })).toMatchObject({ verified: true })
  await untilPasses(() => expect(ran).toHaveLength(2))
  fs.appendFileSync(files[0], '{"n":"c"}\n')
  expect(await ingest({ files, walrus: log, resume: true })).toMatchObject({ verified: true })
  await ingest({ files: [fileOf('jobs.csv', 'n,size\nd,1\nd,2\ne,3\n')], walrus: log, key: 'n' })
  await queue.result('e')
  expect(ran).toEqual(['a', 'b', 'c', 'd', 'e'])
})

test('jobs are not ingested into an ordinary topic, nor with settings that a queue cannot have', async () => {
  const log = await openInlineLog()
  await log.topic('plain', { codec: 'json' })
  const files = [
    fileOf('jobs.ndjson', '{"key":"a","timestamp":1,"value":1,"walrusExport":"json","walrusQueue":true}\n'),
  ]
  await expect(ingest({ files, walrus: log, topic: 'plain' })).rejects.toThrow(/is not a queue/)
  await expect(ingest({ files, walrus: log, partitions: 2 })).rejects.toThrow(/one partition/)
  await expect(ingest({ files, walrus: log, cleanup: 'compact' })).rejects.toThrow(/cannot be compacted/)
  expect((await log.topics()).map(({ name }) => name)).toEqual(['plain'])
})

test('read shows no entries, verify accepts them, and after a repair the export warns of the lost job', async () => {
  const dir = temporaryDirectory()
  const log = await openInlineLog(dir, { durability: 'disk' })
  const queue = await log.queue<string>('jobs')
  for (const id of ['first', 'damaged', 'last']) {
    await queue.add(id, { id })
    await (id === 'first' ? queue.pause() : queue.resume())
  }
  await log.close()
  expect((await walrus(['read', 'jobs', '--dir', dir, '--values'])).stdout).toBe('"first"\n"damaged"\n"last"\n')
  expect(await walrus(['verify', '--dir', dir])).toMatchObject({ code: 0 })
  const folder = path.join(dir, 'default/jobs/0')
  const file = path.join(folder, fs.readdirSync(folder).find((name) => name.endsWith('.log'))!)
  const bytes = fs.readFileSync(file)
  fs.writeFileSync(file, bytes.fill('X', bytes.indexOf('damaged'), bytes.indexOf('damaged') + 1))
  expect(await walrus(['verify', '--dir', dir])).toMatchObject({ code: 1 })
  await walrus(['verify', '--dir', dir, '--repair', 'skip'])
  const { stdout, stderr } = await walrus(['read', 'jobs', '--dir', dir, '--format', 'ndjson'], '')
  expect(stdout.match(/"key":"\w+"/g)).toEqual(['"key":"first"', '"key":"last"'])
  expect(stderr).toContain('of queue jobs are damaged or missing')
})
