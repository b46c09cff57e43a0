// The remedies for jobs that wait and for overdue reminders, on a shared log in `./data`.

import { fork } from 'node:child_process'
import { once } from 'node:events'
import path from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { defineJournaledActor, type OpenOptions } from 'walrus-log'
import { kill } from '../../packages/cluster/test/shared/sharers.js'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { walrusIn } from '../../packages/command/test/support/walrus-command.js'
import { until } from '../../packages/core/test/support/waiting.js'
import { openShared } from '../support/bundled.js'
import { row, section } from './pages.js'

const jobs = section('runbook.md', 'Jobs wait or fail')
const reminders = section('runbook.md', 'Reminders fail or are overdue')

function createSite() {
  const cwd = temporaryDirectory()
  async function run(line: string): Promise<string> {
    const { code, stdout, stderr } = await walrusIn(cwd, {}, line.replace('QUEUE', 'mails').split(' ').slice(1))
    expect(code, stderr).toBe(0)
    return stdout
  }
  return {
    data: path.join(cwd, 'data'),
    run,
    open: (options?: OpenOptions, dir = 'data') => openShared(path.join(cwd, dir), options),
    describe: () => run(jobs.command('walrus queue describe')),
    overdue: () => run(`${reminders.command('walrus reminder list').replace('TYPE', 'alarms')} --only overdue`),
  }
}

/** A handler that holds the jobs whose input is 'slow' until the test ends, or until their signal is aborted. */
function holding() {
  const ending = new AbortController()
  onTestFinished(() => ending.abort())
  return async (input: unknown, { signal }: { signal: AbortSignal }): Promise<string> => {
    if (input === 'slow') await once(AbortSignal.any([signal, ending.signal]), 'abort')
    return 'sent'
  }
}

test(`${row('No worker').title}: jobs run once a worker opens the same directory`, async () => {
  const site = createSite()
  const mails = await (await site.open()).queue('mails')
  await mails.add('hello', { id: 'first' })
  ;(await (await site.open({}, 'elsewhere')).queue('mails')).work(() => 'astray')
  expect(await site.describe()).not.toContain('process')
  ;(await (await site.open()).queue('mails')).work(() => 'sent')
  expect(await mails.result('first')).toBe('sent')
  expect(await site.describe()).toContain(`process ${process.pid} `)
})

test(`${row('Every worker is busy').title}: another worker runs the waiting job`, async () => {
  const site = createSite()
  const mails = await (await site.open()).queue('mails')
  mails.work(holding(), { parallel: 1 })
  await mails.add('slow')
  await mails.add('hello', { id: 'next' })
  await expect.poll(site.describe).toMatch(/process \d+ .* 1 .* 1 /)
  expect((await mails.get('next'))?.state).toBe('waiting')
  mails.work(holding())
  expect(await mails.result('next')).toBe('sent')
})

test.each([
  [{ concurrency: 1 }, { concurrency: 2 }],
  [{ concurrencyPerTenant: 1 }, { concurrencyPerTenant: 2 }],
  [{ ratePerSecond: 0.001 }, { ratePerSecond: 1000 }],
])(`${row('Idle workers').title}: the job that %o held back runs once that is raised`, async (limit, raised) => {
  const site = createSite()
  const mails = await (await site.open()).queue('mails', limit)
  mails.work(holding(), { parallel: 4 })
  await mails.add('slow', { tenant: 'acme' })
  await mails.add('hello', { tenant: 'acme', id: 'next' })
  await expect.poll(site.describe).toMatch(/process \d+ .* 1 .* 4 /)
  expect(await site.describe()).toContain(Object.entries(limit)[0].join(' '))
  expect((await mails.get('next'))?.state).toBe('waiting')
  await (await site.open()).queue('mails', raised)
  expect(await mails.result('next')).toBe('sent')
})

test(`${row('A blocked worker').title}: the queue moves on after a restart of the process that is named`, async () => {
  const site = createSite()
  const mails = await (await site.open()).queue('mails')
  const start = () => {
    const worker = fork(new URL('./worker.js', import.meta.url), [site.data], { execArgv: [], stdio: 'ignore' })
    onTestFinished(() => kill(worker))
    return worker.pid
  }
  await mails.add('block', { id: 'stuck' })
  await mails.add('hello', { id: 'next' })
  const blocked = start()
  await expect.poll(site.describe).toContain(`The worker of mails in process ${blocked} `)
  await mails.cancel('stuck')
  process.kill(blocked!, 'SIGKILL')
  start()
  expect(await mails.result('next')).toBe('sent')
})

const hanging = row('An old running job')

test(`${hanging.title}: the queue moves on after a cancel and a restart of the process that is named`, async () => {
  const site = createSite()
  const mails = await (await site.open()).queue('mails', { concurrency: 1 })
  function startWorker(): void {
    const worker = fork(new URL('./worker.js', import.meta.url), [site.data], { execArgv: [] })
    onTestFinished(() => kill(worker))
    pids.push(worker.pid!)
  }
  const pids: number[] = []
  await mails.add('hang', { id: 'stuck' })
  await mails.add('hello', { id: 'next' })
  startWorker()
  await expect.poll(site.describe).toContain('Oldest running job')
  const [, id, pid] = /Oldest running job: (\S+), .* process (\d+) /.exec(await site.describe())!
  expect([id, Number(pid)]).toEqual(['stuck', pids[0]])
  await site.run(hanging.command('walrus queue cancel').replace('ID', id))
  process.kill(Number(pid))
  startWorker()
  expect(await mails.result('next')).toBe('sent')
  expect((await mails.get('stuck'))?.state).toBe('cancelled')
})

test(`${hanging.title}: with timeoutMs, it fails and the queue moves on`, async () => {
  const site = createSite()
  const warnings = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warnings.mockRestore())
  const mails = await (await site.open()).queue('mails', { concurrency: 1 })
  await mails.add('hang', { id: 'stuck', retryMs: [] })
  await mails.add('hello', { id: 'next' })
  mails.work((input) => (input === 'hang' ? new Promise(() => {}) : 'sent'), { [hanging.command('timeoutMs')]: 100 })
  await expect(mails.result('stuck')).rejects.toMatchObject({ code: 'JOB_FAILED' })
  expect(await mails.result('next')).toBe('sent')
})

type Alarm = { set(): void; ring(): void }

/** An entity whose reminder is an hour late when it is set. `rung` has the time of each one that was handled. */
function alarmType({ apply = (): void => {}, ring = async (): Promise<void> => {} } = {}) {
  const rung: number[] = []
  const type = defineJournaledActor<Alarm, number, number>({
    initial: 0,
    apply(count) {
      apply()
      return count + 1
    },
    commands: (_context, { persist, remind }) => ({
      set() {
        remind('wake', { at: Date.now() - 3_600_000 }).ring()
        return persist(1)
      },
      ring: () => ring().then(() => void rung.push(Date.now())),
    }),
  })
  return { type, rung }
}

/** Leaves overdue reminders, whose handler did not end before the application was restarted. */
async function siteWithOverdue(keys: string[]) {
  const site = createSite()
  const log = await site.open()
  const { type } = alarmType({ ring: () => new Promise(() => {}) })
  const alarms = await log.entities(type, { topic: 'alarms', partitions: 1 })
  for (const key of keys) await alarms.get(key).ask.set()
  expect(await site.overdue()).toContain('wake')
  await expect(log.close({ deadlineMs: 100 })).rejects.toMatchObject({ code: 'STOP_TIMEOUT' })
  return site
}

async function expectRung(site: ReturnType<typeof createSite>, count: number, options = {}): Promise<void> {
  const { type, rung } = alarmType()
  await (await site.open()).entities(type, { topic: 'alarms', ...options })
  await expect.poll(site.overdue).not.toContain('wake')
  expect(rung).toHaveLength(count)
}

test(`${row('Its handler does not end').title} ${row('No process runs the entity type').title}`, async () => {
  const site = await siteWithOverdue(['ada'])
  await site.open()
  expect(await site.overdue()).toContain('wake')
  await expectRung(site, 1)
})

test(row('More than `awakeMax` reminders').title, async () => {
  await expectRung(await siteWithOverdue(['ada', 'bob', 'eve', 'kim', 'max']), 5, { awakeMax: 2 })
})

test(row('Its entity cannot be loaded').title, async () => {
  const site = await siteWithOverdue(['ada', 'bob'])
  const warnings = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warnings.mockRestore())
  const faulty = await site.open()
  const { type } = alarmType({
    apply() {
      throw new Error('unknown event')
    },
  })
  await faulty.entities(type, { topic: 'alarms' })
  await until(() => /unknown event.*WALRUS_ENTITIES/s.test(JSON.stringify(warnings.mock.calls)))
  await site.run('walrus entity delete alarms bob')
  await expect.poll(site.overdue).not.toContain('bob')
  expect(await site.overdue()).toContain('ada')
  await faulty.close()
  await expectRung(site, 1)
})
