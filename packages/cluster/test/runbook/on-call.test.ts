import { expect, test } from 'vitest'
import { listenConsole } from '../../../../dist/index.js'
import { walrus } from '../../../command/test/support/walrus-command.js'
import { openLog, startIncident, startQueue, UNLUCKY } from '../../../console/test/support/logs.js'
import { row, section } from './pages.js'

const reminders = section('runbook.md', 'Reminders fail or are overdue')
const letters = section('runbook.md', 'Records went to the dead letters')
const jobs = section('runbook.md', 'Jobs wait or fail')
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
  expect(await run(failed.command('walrus queue jobs'))).toContain('no <b>paper</b>')
  expect(await run(failed.command('walrus queue get'), 'failed')).toMatch(/\bat .*logs\.ts/)

  await run(row('The index is').command('walrus queue clear'), 'delayed')
  expect(await queue.get('delayed')).toBeUndefined()
  await run(failed.command('walrus queue retry'), 'failed')
  await run(jobs.command('walrus queue cancel'), 'running')
  await run(row('The queue is paused').command('walrus queue resume'))
  expect(await queue.result('failed')).toBe('printed')
  expect(await queue.result('waiting')).toBe('printed')
  expect((await queue.get('running'))?.state).toBe('cancelled')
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
