import { expect, onTestFinished, test } from 'vitest'
import { Cluster } from '#cluster/index.js'
import { valuesOf } from '../../../actors/test/transaction/support.js'
import { walrusProcess } from '../../../command/test/support/walrus-command.js'
import { NodeProcesses } from './node-processes.js'

const numbers = (count: number): number[] => Array.from({ length: count }, (_, number) => number)

test('a stage writes each record once when the coordinator is killed', async () => {
  const nodes = new NodeProcesses()
  await nodes.startAll(3)
  const walrus = await Cluster.connect(nodes.addresses(), { timeoutMs: 120_000 })
  onTestFinished(() => walrus.close())
  const [orders, invoices] = await Promise.all(
    ['orders', 'invoices'].map((name) => walrus.topic(name, { codec: 'json' })),
  )
  await walrus.transaction((tx) => {
    for (const number of numbers(200)) tx.append(orders, number)
  })
  const waited = await walrusProcess(['cluster', 'wait', '--cluster', nodes.addresses()[0], '--timeout', '120'])
  expect(waited).toMatchObject({ code: 0 })
  const coordinator = (await walrus.clusterState())!.topics.find(({ name }) => name === '__cursors')!.partitions[0]
  await orders.consumer('billing', { follow: false }).transform(
    async ({ value }, tx) => {
      if (value === 100) await nodes.kill(coordinator.leader)
      tx.append(invoices, value)
    },
    { recordsMax: 10 },
  )
  expect(await valuesOf(invoices)).toEqual(numbers(200))
})
