import { expect, test } from 'vitest'
import { listenConsole } from 'walrus-log'
import { walrus } from '../../packages/command/test/support/walrus-command.js'
import { openLog, startIncident, startOutage, startQueue, UNLUCKY } from '../../packages/console/test/support/logs.js'
import { advice } from './advice.js'
import { row, section } from './pages.js'

const reminders = section('runbook.md', 'Reminders fail or are overdue')
const letters = section('runbook.md', 'Records went to the dead letters')
const jobs = section('runbook.md', 'Jobs wait or fail')
const delayed = row('A job waits for its next attempt')
const failed = row('Failed jobs')

const runnerIn =
  (dir: string) =>
  async (line: string): Promise<string> => {
    const { code, stdout, stderr } = await walrus([...line.split(' ').slice(1), '--dir', dir])
    expect(code, stderr).toBe(0)
    return stdout
  }

test('the commands show why jobs wait or have failed, and get them going again', async () => {
  const { walrus: log, dir } = await openLog()
  const queue = await startQueue(log)
  await using _console = await listenConsole(log)
  const run = (command: string, id = '') => runnerIn(dir)(command.replace('QUEUE', 'reports').replace(/ID|STATE/, id))

  await queue.pause()
  expect(await run(jobs.command('walrus queue describe'))).toContain('paused')
  expect(await run(failed.command('walrus queue failures'))).toContain('no <b>paper</b>')
  expect(await run(failed.command('walrus queue get'), 'failed')).toMatch(/\bat .*logs\.ts/)

  await run(row('The index is').command('walrus queue clear'), 'delayed')
  expect(await queue.get('delayed')).toBeUndefined()
  await run(row('Jobs failed with').command('walrus queue retry'), 'failed')
  await run(jobs.command('walrus queue cancel'), 'running')
  await run(row('The queue is paused').command('walrus queue resume'))
  expect(await queue.result('failed')).toBe('printed')
  expect(await queue.result('waiting')).toBe('printed')
  expect((await queue.get('running'))?.state).toBe('cancelled')

  const delayed = row('A job waits for')
  await queue.add((await queue.get('waiting'))!.input!, { id: 'tomorrow', afterMs: 86_400_000 })
  expect(await run(delayed.command('walrus queue jobs'))).toContain('tomorrow')
  await run(delayed.command('walrus queue run'), 'tomorrow')
  expect(await queue.result('tomorrow')).toBe('printed')
})

test('the commands start one job in its backoff now, and then the rest', async () => {
  const { walrus: log, dir } = await openLog()
  const queue = await log.queue('mails')
  await using _console = await listenConsole(log)
  const run = (command: string) => runnerIn(dir)(command.replace('QUEUE', 'mails').replace('ID', 'first'))
  queue.work((_input, { attempt }) => (attempt > 1 ? 'sent' : Promise.reject(new Error('down'))), {
    retryMs: [86_400_000],
  })
  for (const id of ['first', 'second']) await queue.add({}, { id })
  await expect.poll(() => queue.counts()).toMatchObject({ delayed: 2 })

  await run(delayed.command('walrus queue run'))
  expect(await queue.result('first')).toBe('sent')
  expect((await queue.get('second'))?.state).toBe('delayed')
  await run(delayed.command('walrus queue retry QUEUE --delayed'))
  expect(await queue.result('second')).toBe('sent')
})

test('after an outage, the commands retry one group of failed jobs, remove one job, and retry the rest', async () => {
  const { walrus: log, dir } = await openLog()
  const queue = await startOutage(log, 12)
  await using _console = await listenConsole(log)
  const run = (command: string, word = '') => runnerIn(dir)(command.replace('QUEUE', 'mails').replace(/ID|GROUP/, word))

  const [down, refused] = (await run(failed.command('walrus queue failures'))).match(/(?<=group )\w+/g)!
  await run(failed.command('walrus queue retry QUEUE --group'), down)
  expect(await queue.counts()).toMatchObject({ waiting: 6, failed: 6 })
  const { stderr } = await walrus(['queue', 'failures', 'mails', '--dir', dir])
  await run(advice('command/on-call/queue.ts', 'queue retry', stderr, { GROUP: refused }))
  expect(await queue.counts()).toMatchObject({ waiting: 10, failed: 2 })
  await run(failed.command('walrus queue remove'), 'mail-5')
  await run(failed.command('walrus queue retry QUEUE --all'))
  queue.work(() => 'sent')
  await expect.poll(() => queue.counts()).toMatchObject({ done: 11, failed: 0 })
})

test('the commands show why a reminder and dead letters failed, and both succeed after the fix', async () => {
  const { walrus: log, dir } = await openLog()
  const { billing, stored, invoiced, settled } = await startIncident(log)
  await using _console = await listenConsole(log)
  const run = runnerIn(dir)

  expect(await run(reminders.command('walrus reminder list').replace('TYPE', 'customers'))).toContain('mailbox full')
  expect(await run(`${reminders.command('walrus reminder run')} customers ${UNLUCKY} payment`)).toContain('payment')
  expect(await run(letters.command('walrus group list'))).toContain('orders.dead')
  expect(await run(letters.command('walrus dead-letters').replace('TOPIC', 'orders.dead'))).toContain('no tax rate')

  billing.fix()
  await run(`${letters.command('walrus redrive')} orders.dead`)
  await settled()
  expect(await invoiced()).toEqual([1001, 1002, 1003, 1004, 1005])
  await expect.poll(async () => (await stored.reminders()).failing).toBe(0)
})
