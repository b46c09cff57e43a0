import { once } from 'node:events'
import { createServer } from 'node:net'
import { Writable } from 'node:stream'
import { describe, expect, it, onTestFinished } from 'vitest'
import { Cluster } from '#cluster/index.js'
import { metricsText } from '#cluster/node/http/metrics-text.js'
import { startHttp } from '#cluster/node/http/server.js'
import { type MetricSources, measureNode } from '#cluster/node/metrics.js'
import { runCommandLine } from '#command/command-line.js'
import { Output } from '#command/output/output.js'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { serve } from '../../cluster/test/support/text-connection.js'
import { walrus, walrusProcess } from './support/walrus-command.js'

/** The port of a server that closes every connection. */
async function takenPort(): Promise<number> {
  const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1')
  await once(server, 'listening')
  onTestFinished(() => void server.close())
  return (server.address() as { port: number }).port
}

async function startNode() {
  const node = await Cluster.join({ dataDir: temporaryDirectory(), raftPort: 0, clientPort: 0 })
  onTestFinished(() => node.close())
  return node
}

describe('--cluster with a list', () => {
  it('sends each request once, to the first node that answers', async () => {
    const [first, second] = [await serve(), await serve()]
    const membership = { configs: [[1, 2]], nodes: { 1: { addr: '127.0.0.1:6001' }, 2: { addr: '127.0.0.1:6002' } } }
    const metrics = { ...(await first.handler.metrics()), membership_config: { membership } }
    for (const { handler } of [first, second]) handler.metrics = async () => metrics
    const list = [await takenPort(), first.server.port, second.server.port].map((port) => `127.0.0.1:${port}`)
    for (const words of ['register t', 'put t a', 'get t', 'state t', 'metrics']) {
      expect(await walrus([...words.split(' '), '--cluster', list.join(',')])).toMatchObject({ code: 0, stderr: '' })
    }
    expect(await walrus(['repl', '--cluster', list.join(', ')], 'PUT t b\n')).toMatchObject({ code: 0 })
    expect(first.handler.topics.get('t')).toEqual({ entries: ['a', 'b'], cursor: 1 })
    expect(second.handler.topics.size).toBe(0)
  })

  it('is accepted by the cluster subcommands', async () => {
    const { client } = (await startNode()).addresses
    // A node that is alone in its cluster counts only if a second address leads to it.
    const list = `127.0.0.1:${await takenPort()},${client},${client.replace('127.0.0.1', 'localhost')}`
    const run = (words: string) => walrus([...words.split(' '), '--cluster', list])
    expect((await run('cluster drain 1 --undo')).code).toBe(0)
    expect((await run('cluster remove 7')).stderr).toMatch(/node 7/)
    expect((await run('cluster rescue missing')).stderr).toMatch(/no partition missing/)
  })

  it('names each node when none answers', async () => {
    const list = [await takenPort(), await takenPort()].map((port) => `127.0.0.1:${port}`)
    const { code, stderr } = await walrus(['put', 't', 'a', '--cluster', list.join(',')])
    expect(stderr).toMatch(new RegExp(`^NOT_CONNECTED: .*nothing was done.*${list[0]}.*${list[1]}`))
    expect(code).toBe(1)
  })
})

it.each(['--http-port', '--raft-port', '--client-port'])('a node exits with 1 if its %s is in use', async (flag) => {
  const ports = ['--raft-port', '0', '--client-port', '0', flag, String(await takenPort())]
  const { code, stderr } = await walrusProcess(['serve', '--data-dir', temporaryDirectory(), ...ports])
  expect(stderr).toContain('another process listens there')
  expect(code).toBe(1)
})

it('HEAD is answered like GET, without the body', async () => {
  const http = await startHttp('127.0.0.1', 0, {
    examine: async () => ({ isWell: true, obstacle: undefined }),
    measure: async () => [],
  })
  onTestFinished(() => http.close())
  const response = await fetch(`http://${http.name}/ready`, { method: 'HEAD' })
  expect([response.status, response.headers.get('content-length'), await response.text()]).toEqual([200, '6', ''])
})

it('latency quantiles are exposed as a Prometheus summary', async () => {
  const waits = { count: 2, seconds: 1, secondsOf: () => 0.5 }
  const text = metricsText(await measureNode({ waits } as unknown as MetricSources))
  const name = 'walrus_log_ack_latency_seconds'
  expect(text).toContain(`# TYPE ${name} summary\n${name}{quantile="0.5"} 0.5\n`)
  expect(text).toContain(`${name}_sum 1\n${name}_count 2\n`)
})

/** Returns what the command prints to a terminal that reports no width. */
async function atTerminal(words: string[]): Promise<string> {
  let text = ''
  const write = (chunk: Buffer, _encoding: string, done: () => void): void => {
    text += chunk
    done()
  }
  const terminal = Object.assign(new Writable({ write }), { isTTY: true, columns: 0 })
  const output = new Output(terminal as unknown as NodeJS.WriteStream, { NO_COLOR: '1' })
  const interruptible = () => new AbortController().signal
  await runCommandLine(['node', 'walrus', ...words], { stdout: output, stderr: output, env: {}, interruptible })
  return text
}

it("a record's control characters are escaped only when it is printed to a terminal", { tags: 'deep' }, async () => {
  const cluster = ['--cluster', (await startNode()).addresses.client]
  const value = 'a\u001b]0;title\u0007\u009b2Jb'
  await walrus(['register', 't', ...cluster])
  await walrus(['put', 't', value, ...cluster])
  expect((await walrus(['read', 't', '--values', ...cluster])).stdout).toBe(`${value}\n`)
  for (const words of ['get t', 'read t', 'read t --values', 'read t --json', 'read t --values --group g']) {
    expect(await atTerminal([...words.split(' '), ...cluster]), words).toContain('a\\u001b]0;title\\u0007\\u009b2Jb')
  }
})

it('control characters in an error message are escaped at a terminal', async () => {
  expect(await atTerminal(['ingest', 'a\u001b[2J.log', '--topic', 't'])).toContain('no file a\\u001b[2J.log')
})
