import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { createServer } from 'node:net'
import path from 'node:path'
import { expect, test } from 'vitest'
import { Cluster, type NodeLogLine } from 'walrus-log'
import { freePorts } from '../../packages/cluster/test/nodes/node-processes.js'
import { appendNumbers, numbers, valuesOf } from '../../packages/cluster/test/support/numbers.js'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import type { Account } from './actors.js'
import { programUrl } from './hosts.js'

export function joinedTests(): void {
  test.each(['raftPort', 'clientPort', 'httpPort', 'kafkaPort'])(
    'fails to start if its %s is already in use',
    async (option) => {
      await using other = createServer()
      await once(other.listen(0, '127.0.0.1'), 'listening')
      const { port } = other.address() as { port: number }
      const joining = Cluster.join({ dataDir: temporaryDirectory(), raftPort: 0, clientPort: 0, [option]: port })
      await expect(joining).rejects.toMatchObject({
        code: 'INVALID_ARGUMENT',
        message: expect.stringContaining(`127.0.0.1:${port}`),
      })
    },
  )

  test('provides the log and actors, serves other clients, and recovers its state after a restart', async () => {
    const lines: NodeLogLine[] = []
    const options = {
      dataDir: temporaryDirectory(),
      raftPort: 0,
      clientPort: 0,
      onLog: (line: NodeLogLine) => lines.push(line),
    }
    {
      await using node = await Cluster.join(options)
      await appendNumbers(await node.topic('trips', { codec: 'json' }), 0, 10)
      const account = await node.spawn<Account>(programUrl('account'), { name: 'alice', placement: 'shared' })
      await account.ask.deposit(5)
      await using other = await Cluster.connect([node.addresses.client])
      expect(await valuesOf(await other.topic('trips'))).toEqual(numbers(0, 10))
    }
    expect(lines).toContainEqual({ level: 'info', event: 'lease-taken', message: 'trips/0: lease 1 taken' })
    await using again = await Cluster.join(options)
    const account = await again.spawn<Account>(programUrl('account'), { name: 'alice', placement: 'shared' })
    expect(await account.ask.balance()).toBe(5)
  })

  test('stops waiting for its cluster when the signal aborts', async () => {
    const abort = new AbortController()
    const join = [`127.0.0.1:${(await freePorts()).raftPort}`]
    const onLog = ({ event }: NodeLogLine): void => void (event === 'joining' && abort.abort(new Error('enough')))
    const options = { dataDir: temporaryDirectory(), raftPort: 0, clientPort: 0, join, onLog, signal: abort.signal }
    await expect(Cluster.join(options)).rejects.toThrow('enough')
  })

  test.each([{ nodeId: 0 }, { join: ['nowhere'] }, { port: 1 }, { timeoutMs: 0 }, { actors: { polling: 1 } }])(
    'rejects the options %j before writing anything',
    async (wrong) => {
      const dataDir = path.join(temporaryDirectory(), 'data')
      const joining = Cluster.join({ dataDir, raftPort: 0, clientPort: 0, ...(wrong as object) })
      await expect(joining).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
      expect(existsSync(dataDir)).toBe(false)
    },
  )
}
