import { readFileSync } from 'node:fs'
import { Socket } from 'node:net'
import { networkInterfaces } from 'node:os'
import { KNOWN_FEATURES } from '@walrus-log/core'
import { expect, onTestFinished, test } from 'vitest'
import { type NodeMachine, thisMachine } from '#cluster/machine.js'
import { Links } from '#cluster/net/links.js'
import { PROTOCOL_VERSION } from '#cluster/net/wire/messages.js'
import { TextClient } from '#cluster/text/text-client.js'
import { startWalrus, walrus } from '../../../command/test/support/walrus-command.js'
import { temporaryDirectory } from '../support/temporary.js'
import { serve } from '../support/text-connection.js'
import { NodeProcesses, until } from './node-processes.js'

// Tests of conditions on a node's host: a closed terminal, different address families, and hosts that vanish silently.

test('a node whose terminal closes hands over its leases and exits cleanly', async () => {
  const nodes = new NodeProcesses()
  await nodes.start(1)
  const { child, ended } = nodes.running.get(1)!
  child.kill('SIGHUP')
  expect(await ended).toMatchObject({ code: 0, stderr: expect.stringContaining('stopping: handing over leases') })
})

const hasIPv6 = Object.values(networkInterfaces()).some((addresses) =>
  addresses!.some(({ address }) => address === '::1'),
)

test.skipIf(!hasIPv6)(
  'the addresses that a node prints, including IPv6 addresses, can be passed as command-line flags',
  async () => {
    const flags = ['--client-host', '::1', '--client-port', '0', '--raft-host', '::1', '--raft-port', '0']
    const begin = async (...extraFlags: string[]): Promise<string[]> => {
      const { output } = startWalrus(['serve', '--data-dir', temporaryDirectory(), ...flags, ...extraFlags])
      const ready = await until(
        'it is ready',
        async () => /clients at (\S+), nodes at (\S+)\n/.exec(output.stdout) ?? undefined,
      )
      return ready.slice(1)
    }
    const [clients, nodes] = await begin()
    await begin('--node-id', '2', '--join', nodes!)
    const { code, stdout } = await walrus(['cluster', 'status', '--json', '--wait', '60', '--cluster', clients!])
    expect(code).toBe(0)
    const [first] = JSON.parse(stdout).nodes
    expect(first.address).toBe(clients)
  },
)

/** Creates the links of a node that accepts every peer. */
function linksOf(node: number, machine: NodeMachine = thisMachine, onGone: (node: number) => void = () => {}): Links {
  const links = new Links({
    machine,
    hello: () => ({
      version: PROTOCOL_VERSION,
      node,
      generation: 1,
      disk: String(node),
      cluster: 'c',
      features: KNOWN_FEATURES,
    }),
    check: () => undefined,
    onMessage: () => {},
    answer: async () => null,
    onRefused: () => {},
    onGone,
  })
  onTestFinished(() => links.close())
  return links
}

const ESTABLISHED = '01'
const NO_TIMER = '00'
const KEEPALIVE_TIMER = '02'

/**
 * The seconds until the next TCP keepalive probe, for both ends of each connection to a local port. Undefined while data is in flight.
 * Linux reports the timer in hundredths of a second.
 */
function keepAliveSeconds(port: number): number[] | undefined {
  const suffix = `:${port.toString(16).toUpperCase().padStart(4, '0')}`
  const rows = readFileSync('/proc/net/tcp', 'utf8').split('\n')
  const ends = rows
    .map((line) => line.trim().split(/\s+/))
    .filter(([, local, remote, state]) => state === ESTABLISHED && [local, remote].some((end) => end!.endsWith(suffix)))
  const timers = ends.map(([, , , , , timer]) => timer!.split(':'))
  if (timers.length < 2 || timers.some(([kind]) => kind !== NO_TIMER && kind !== KEEPALIVE_TIMER)) return undefined
  return timers.map(([kind, ticks]) =>
    kind === KEEPALIVE_TIMER ? Number.parseInt(ticks!, 16) / 100 : Number.POSITIVE_INFINITY,
  )
}

test.runIf(process.platform === 'linux')(
  'both ends of a connection probe for a vanished host within a minute',
  async () => {
    const { server } = await serve()
    const client = await TextClient.connect({ host: '127.0.0.1', port: server.port })
    onTestFinished(() => client.close())
    await client.request('METRICS')
    const [one, two] = [linksOf(1), linksOf(2)]
    const port = await two.listen({ host: '127.0.0.1', port: 0 })
    one.setAddresses(new Map([[2, { host: '127.0.0.1', port }]]))
    await until('the nodes are connected', async () => one.send(2, { to: 'beat', places: {}, isWell: true }))
    for (const used of [server.port, port]) {
      const seconds = await until('no data is in flight', async () => keepAliveSeconds(used))
      expect(Math.max(...seconds)).toBeLessThanOrEqual(60)
    }
  },
)

test('a stopped node is detected at once, even if its name also resolves to an address that this host cannot use', async () => {
  const gone: number[] = []
  let connect = thisMachine.net.connect
  const net = { ...thisMachine.net, connect: ((...to: Parameters<typeof connect>) => connect(...to)) as typeof connect }
  const one = linksOf(1, { ...thisMachine, net }, (node) => gone.push(node))
  const two = linksOf(2)
  const ports = await Promise.all([one, two].map((links) => links.listen({ host: '127.0.0.1', port: 0 })))
  one.setAddresses(new Map([[2, { host: '127.0.0.1', port: ports[1]! }]]))
  two.setAddresses(new Map([[1, { host: '127.0.0.1', port: ports[0]! }]]))
  await until('node 2 is heard', async () => {
    two.send(1, { to: 'beat', places: {}, isWell: true })
    return one.silentMs(2) < Number.POSITIVE_INFINITY
  })
  // Node.js reports one error per address, and the combined error has the code of the first.
  const codes = ['EADDRNOTAVAIL', 'ECONNREFUSED']
  const errors = codes.map((code) => Object.assign(new Error(code), { code }))
  connect = (() => {
    const socket = Object.assign(new Socket(), { connecting: true })
    setImmediate(() => socket.destroy(Object.assign(new AggregateError(errors), { code: codes[0] })))
    return socket
  }) as typeof connect
  await two.close()
  expect(await until('node 2 is reported gone', async () => gone[0])).toBe(2)
})
