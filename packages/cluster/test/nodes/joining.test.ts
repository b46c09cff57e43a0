import { WalrusError } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { thisMachine } from '#cluster/machine.js'
import type { Links } from '#cluster/net/links.js'
import { announce, joinCluster } from '#cluster/node/membership/joining.js'
import { starting } from '#cluster/node/membership/local-peer.js'
import { type RunningCommand, startWalrus } from '../../../command/test/support/walrus-command.js'
import { temporaryDirectory } from '../support/temporary.js'
import { freePorts, NodeProcesses } from './node-processes.js'

test('a joining node reports why it is waiting, and reports again only if the reason changes', async () => {
  const nobody = new WalrusError('NOT_CONNECTED', 'no node answers at b:1; start a node there')
  const leaderless = new WalrusError('ASK_TIMEOUT', 'there is no Raft leader now; retry')
  const answers = [nobody, nobody, leaderless, leaderless, starting(1), { cluster: 'c', places: {} }]
  const join = async (): Promise<unknown> => {
    const answer = answers.shift()
    if (answer instanceof Error) throw answer
    return answer
  }
  const reasons: string[] = []
  const joined = await joinCluster({
    machine: thisMachine,
    links: { at: () => ({ join }) } as unknown as Links,
    addresses: [{ host: 'b', port: 1 }],
    own: { version: 1, node: 2, generation: 1, disk: 'two', cluster: '', host: 'a', port: 1 },
    onWaiting: (reason) => reasons.push(reason),
  })
  expect(joined).toEqual({ cluster: 'c', places: {} })
  expect(reasons).toEqual([
    'no node answers at b:1',
    'there is no Raft leader now',
    expect.stringMatching(/^node 1 is starting \(.*'walrus cluster create'/),
  ])
})

test('a founder warns that it serves its own cluster if its peer is absent, but not if that is starting', async () => {
  const address = { host: 'b', port: 1 }
  const answers = [starting(2), new WalrusError('NOT_CONNECTED', 'no node answers at b:1; start a node there')]
  const reasons: string[] = []
  const node = {
    machine: thisMachine,
    settings: { nodeId: 1, join: [address], onEvent: ({ reason }: { reason: string }) => reasons.push(reason) },
    membership: { identity: { generation: 1 } },
    peers: { places: { 1: {} } },
    links: { at: () => ({ places: () => Promise.reject(answers.shift()) }) },
  }
  await announce(node as never, address, () => answers.length === 0)
  expect(reasons).toEqual(['no node answers at b:1, and this node serves a cluster of its own'])
})

test.each(['a call', 'a pause'])('a node whose start is aborted during %s stops asking to join', async (moment) => {
  const stop = new AbortController()
  const reasons: string[] = []
  let calls = 0
  const join = async (): Promise<unknown> => {
    if (++calls > 1) return { cluster: 'c', places: {} }
    if (moment === 'a call') stop.abort()
    throw new WalrusError('NOT_CONNECTED', 'no node answers at b:1; start a node there')
  }
  const joining = joinCluster({
    machine: thisMachine,
    links: { at: () => ({ join }) } as unknown as Links,
    addresses: [{ host: 'b', port: 1 }],
    own: { version: 1, node: 2, generation: 1, disk: 'two', cluster: '', host: 'a', port: 1 },
    onWaiting: (reason) => {
      reasons.push(reason)
      stop.abort()
    },
    signal: stop.signal,
  })
  await expect(joining).rejects.toMatchObject({ name: 'AbortError' })
  expect({ calls, reports: reasons.length }).toEqual({ calls: 1, reports: moment === 'a call' ? 0 : 1 })
})

function join(port: number, raftPort = 0): RunningCommand {
  const flags = ['--node-id', 2, '--data-dir', temporaryDirectory(), '--client-port', 0, '--raft-port', raftPort]
  return startWalrus(['serve', ...flags.map(String), '--join', `127.0.0.1:${port}`])
}

test('a node that finds no member at its join address reports that, and stops cleanly on SIGTERM', async () => {
  const nodes = new NodeProcesses()
  const { clientPort } = await nodes.start(1)
  const { raftPort } = await freePorts()
  const waiting: [RunningCommand, string][] = [
    [join(raftPort), `no node answers at 127.0.0.1:${raftPort}; trying again`],
    [join(clientPort), `127.0.0.1:${clientPort} is not the raft port of a node; trying again`],
  ]
  for (const [command, line] of waiting) {
    await command.waitForStderr(line)
    command.child.kill('SIGTERM')
    const { code, stderr } = await command.ended
    expect(code).toBe(0)
    expect(stderr.split('\n').map((text) => text.replace(/^\S+ \w+ node 2: /, ''))).toEqual([
      line,
      'stopped before the node was ready',
      '',
    ])
  }
})

test('a node that has founded its own cluster refuses to join another one', async () => {
  const nodes = new NodeProcesses()
  await Promise.all([nodes.start(1), nodes.start(2)])
  await nodes.kill(2)
  const { code, stderr, stdout } = await nodes.spawn(2, { join: 1 }).ended
  expect(code).toBe(2)
  expect(stdout).toBe('')
  expect(stderr).toMatch(/belongs to another cluster .*; start it with an empty directory and --join/)
})

test('a node that advertises an unreachable address refuses to join', async () => {
  const flags = ['--client-port', '0', '--raft-port', '0', '--raft-advertise-host', '0.0.0.0', '--join', '127.0.0.1:1']
  const { code, stderr } = await startWalrus(['serve', '--data-dir', temporaryDirectory(), ...flags]).ended
  expect(code).toBe(2)
  expect(stderr).toContain('other nodes cannot reach this one at 0.0.0.0')
})

test('a node that is told to join its own address exits with an error', async () => {
  const { raftPort } = await freePorts()
  const { code, stderr } = await join(raftPort, raftPort).ended
  expect(code).toBe(2)
  expect(stderr).toContain("the address to join is this node's own; pass the address of a cluster member")
})
