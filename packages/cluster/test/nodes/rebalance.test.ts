import { expect, test } from 'vitest'
import type { BalanceStatus } from '#cluster/balancing/status.js'
import { walrus } from '../../../command/test/support/walrus-command.js'
import { NodeProcesses } from './node-processes.js'

test('the rebalance command shows the plan while balancing is off, switches it on, and waits until it finishes', async () => {
  const nodes = new NodeProcesses()
  await nodes.start(1, { flags: ['--zone', 'east'] })
  await nodes.at(1).setBalancing(false)
  await nodes.at(1).openTopic('trips', { partitions: 4, copies: 1 })
  const { clientPort } = await nodes.start(2, { join: 1, flags: ['--zone', 'west'] })
  // Node 2 is not the planner, so it has to ask node 1.
  const rebalance = (...flags: string[]) =>
    walrus(['cluster', 'rebalance', ...flags, '--cluster', `127.0.0.1:${clientPort}`])
  const off = await rebalance('--off')
  expect(off).toMatchObject({ code: 0, stdout: expect.stringContaining('2 moves left, 0 done') })
  expect(off.stdout).toMatch(/west\W+0 -> 2\W+0 -> 2/)
  expect(await rebalance('--wait', '600')).toMatchObject({
    code: 1,
    stdout: expect.stringContaining('balancing is off'),
  })
  expect((await rebalance('--on', '--off')).code).toBe(2)
  const on = await rebalance('--on', '--wait', '120', '--json')
  expect(on.code).toBe(0)
  expect(JSON.parse(on.stdout) as BalanceStatus).toMatchObject({
    isEnabled: true,
    isBalanced: true,
    planner: 1,
    nodes: [
      { id: 1, zone: 'east', replicas: 2, leases: 2 },
      { id: 2, zone: 'west', replicas: 2, leases: 2 },
    ],
    moves: [],
  })
})
