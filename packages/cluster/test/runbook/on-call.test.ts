import { expect, test } from 'vitest'
import { listenConsole } from '../../../../dist/index.js'
import { walrus } from '../../../command/test/support/walrus-command.js'
import { openLog, startIncident, UNLUCKY } from '../../../console/test/support/logs.js'
import { section } from './pages.js'

const reminders = section('runbook.md', 'Reminders fail or are overdue')
const letters = section('runbook.md', 'Records went to the dead letters')

test('the commands show why a reminder and dead letters failed, and both succeed after the fix', async () => {
  const { walrus: log, dir } = await openLog()
  const { billing, stored, invoiced, settled } = await startIncident(log)
  await using _console = await listenConsole(log)
  const run = async (line: string): Promise<string> => {
    const { code, stdout, stderr } = await walrus([...line.split(' ').slice(1), '--dir', dir])
    expect(code, stderr).toBe(0)
    return stdout
  }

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
