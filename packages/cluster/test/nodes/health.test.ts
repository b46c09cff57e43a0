import { once } from 'node:events'
import { rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import path from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { Cluster } from '#cluster/index.js'
import { reservePort } from '../support/ports.js'
import { temporaryDirectory } from '../support/temporary.js'
import { TextConnection } from '../support/text-connection.js'
import { NodeProcesses, until } from './node-processes.js'

const HTTP = ['--http-port', '0']

function addressOf(nodes: NodeProcesses, id: number): Promise<string> {
  return until(
    `node ${id} prints its HTTP address`,
    async () => /metrics at (http:\S+)/.exec(nodes.running.get(id)!.output.stderr)?.[1],
  )
}

async function ask(nodes: NodeProcesses, id: number, page: string): Promise<[status: number, text: string]> {
  const response = await fetch(`${await addressOf(nodes, id)}/${page}`)
  return [response.status, await response.text()]
}

test('a node is ready once it has joined, as long as it can reach a majority', async () => {
  const nodes = new NodeProcesses()
  await nodes.startAll(2, { flags: HTTP })
  expect(await ask(nodes, 1, 'ready')).toEqual([200, 'ready\n'])
  await nodes.kill(2)
  const [, reason] = await until('node 1 notices the loss', async () => {
    const answer = await ask(nodes, 1, 'ready')
    return answer[0] === 503 && answer
  })
  expect(reason).toMatch(/this node reaches 1 of the 2 voters/)
  expect(await ask(nodes, 1, 'health')).toEqual([200, 'healthy\n'])
  nodes.spawn(2, { flags: HTTP })
  await until('node 1 is ready again', async () => (await ask(nodes, 1, 'ready'))[0] === 200)
  await until('node 2 is ready again', async () => (await ask(nodes, 2, 'ready'))[0] === 200)
})

test('a node that is still looking for its cluster is healthy but not ready', async () => {
  const nodes = new NodeProcesses()
  const port = await reservePort()
  nodes.spawn(1, { flags: [...HTTP, '--join', `127.0.0.1:${port}`] })
  await until('the node reports its join address', async () => {
    const [status, reason] = await ask(nodes, 1, 'ready')
    expect(status).toBe(503)
    return reason.includes(`no node answers at 127.0.0.1:${port}`)
  })
  expect((await ask(nodes, 1, 'health'))[0]).toBe(200)
})

test('a node exits with an error if its HTTP port is in use', async () => {
  const other = createServer()
  await once(other.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void other.close())
  const { port } = other.address() as { port: number }
  const nodes = new NodeProcesses()
  nodes.spawn(1, { flags: ['--http-port', String(port)] })
  const { child, output } = nodes.running.get(1)!
  const [code] = await once(child, 'close')
  expect(code).not.toBe(0)
  expect(output.stderr).toContain(`cannot be served at 127.0.0.1:${port} (another process listens there)`)
})

test("a node's metrics report its writes, its leases and the lag of consumer groups", async () => {
  const nodes = new NodeProcesses()
  await nodes.start(1, { flags: HTTP })
  const client = new TextConnection(nodes.places.get(1)!.clientPort)
  onTestFinished(() => void client.socket.destroy())
  for (const request of ['REGISTER trips', 'PUT trips one', 'PUT trips two', 'PUT trips three', 'GET trips'])
    await client.ask(request)
  const acks = async (): Promise<number> =>
    Number(/^walrus_log_acks_total (\d+)$/m.exec((await ask(nodes, 1, 'metrics'))[1])?.[1])
  expect(await acks()).toBe(3)
  await using walrus = await Cluster.connect([`127.0.0.1:${nodes.places.get(1)!.clientPort}`])
  await (await walrus.topic('notes', { codec: 'utf8' })).producer().append('one')
  await until('the append is counted', async () => (await acks()) === 4)
  const billing = (await walrus.topic('trips')).consumer('billing', { checkpoint: 'manual' })
  await billing.read(2)
  await billing.commit()
  // The first record stays unhandled, and the next two are handled.
  const mailing = (await walrus.topic('trips')).consumer('mail')
  const running = mailing.each(({ offset }) => offset === 0 && new Promise(() => {}), { parallel: 3 })
  await until('two are handled', async () => mailing.stats().lag === 1)
  await Promise.all([mailing.close(), running])
  const { groups } = await (await walrus.topic('trips')).stats()
  expect(groups.map(({ group, lag }) => [group, lag])).toEqual([
    ['__get', 2],
    ['billing', 1],
    ['mail', 1],
  ])
  // A node caches its metrics for a second.
  let lines: string[] = []
  await until('the last commit is counted', async () => {
    lines = (await ask(nodes, 1, 'metrics'))[1].split('\n')
    return lines.includes('walrus_group_lag_records{topic="trips",group="mail"} 1')
  })
  expect(lines).toContain('walrus_log_records_total{topic="trips",partition="0"} 3')
  expect(lines).toContain('walrus_lease_held{topic="trips",partition="0"} 1')
  expect(lines).toContain('walrus_group_lag_records{topic="trips",group="__get"} 2')
  expect(lines).toContain('walrus_group_lag_records{topic="trips",group="billing"} 1')
  expect(lines).toContain('walrus_group_waiting_records{topic="trips",group="mail"} 1')
  expect(lines).toContain('walrus_group_dead_letters_total{topic="trips",group="mail"} 0')
  expect(lines).toContain('walrus_raft_leader 1')
})

test.each([
  ['is full', '', /cannot be (used|written): .*no space/, 200],
  ['hangs', 'hangs', /does not answer/, 503],
])('a node whose disk %s is not ready until the disk works again', async (_, what, reason, health) => {
  const folder = temporaryDirectory()
  const marker = path.join(folder, '1')
  const nodes = new NodeProcesses()
  const disk = new URL('./full-disk.mjs', import.meta.url)
  await nodes.start(1, {
    flags: HTTP,
    env: { WALRUS_PRELOAD_THREADS: '1', NODE_OPTIONS: `--import ${disk}`, WALRUS_TEST_FULL: folder },
  })
  const client = new TextConnection(nodes.places.get(1)!.clientPort)
  onTestFinished(() => void client.socket.destroy())
  await client.ask('REGISTER trips', 'PUT trips one')
  writeFileSync(marker, what)
  const put = client.ask('PUT trips two')
  await until('the node reports the reason', async () => {
    const answer = await ask(nodes, 1, 'ready')
    return answer[0] === 503 && reason.test(answer[1])
  })
  expect((await ask(nodes, 1, 'health'))[0]).toBe(health)
  rmSync(marker)
  expect(await put).toEqual(['OK'])
  await until('node 1 is ready again', async () => (await ask(nodes, 1, 'ready'))[0] === 200)
})
