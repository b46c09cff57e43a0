import { expect, test } from 'vitest'
import { type NodeMachine, thisMachine } from '#cluster/machine.js'
import { runCall } from '#cluster/net/access/authorizer.js'
import { ClusterNode } from '#cluster/node/cluster-node.js'
import { type Part, Parts } from '#cluster/node/part.js'
import { NODE_CALLER } from '#cluster/security/access.js'
import { temporaryDirectory } from '../support/temporary.js'

function recording(name: string, log: string[]): Part {
  const note = (text: string): void => void log.push(`${name} ${text}`)
  return {
    changed: (keys) => note(`changed ${keys.length}`),
    dropDeleted: () => note('dropDeleted'),
    leased: (partition) => note(`leased ${partition}`),
    nodesChanged: () => note('nodesChanged'),
    tick: (phase) => note(`tick ${phase}`),
    close: () => note('close'),
    async release() {
      note('releases')
      await Promise.resolve()
      note('has released')
    },
  }
}

test('each hook runs on all parts in list order before the next hook runs', async () => {
  const log: string[] = []
  const parts = new Parts([recording('a', log), {}, recording('b', log)])
  parts.changed(['node/1', 'deleted/trips'], ['jobs/0', 'jobs/1'])
  parts.changed(['topic/jobs'], [])
  parts.tick('serving')
  parts.close()
  await parts.release()
  const hooks = [
    'changed 2',
    'dropDeleted',
    'leased jobs/0',
    'leased jobs/1',
    'nodesChanged',
    'changed 1',
    'tick serving',
    'close',
  ]
  const releases = ['a releases', 'a has released', 'b releases', 'b has released']
  expect(log).toEqual([...hooks.flatMap((hook) => [`a ${hook}`, `b ${hook}`]), ...releases])
})

test('a call is answered by the part that registered it', () => {
  const { methods } = new Parts([{ methods: { readIndex: () => 7 } }, { methods: { drain: (node) => node + 1 } }])
  expect(runCall(NODE_CALLER, methods, 'readIndex', [])).toBe(7)
  expect(runCall(NODE_CALLER, methods, 'drain', [2])).toBe(3)
})

test('two parts cannot register the same call', () => {
  const part: Part = { methods: { readIndex: () => 7 } }
  expect(() => new Parts([part, { ...part }])).toThrow('two parts answer readIndex')
})

test('aborting a start while the actor system is starting closes that system', async () => {
  const abort = new AbortController()
  let startActors!: NodeMachine['startActors']
  const closed = new Promise<void>((resolve) => {
    startActors = async (options) => {
      abort.abort(new Error('aborted'))
      const system = await thisMachine.startActors(options)
      const close = system.close.bind(system)
      return Object.assign(system, { close: () => close().then(resolve) })
    }
  })
  const ports = { raftHost: '127.0.0.1', raftPort: 0, clientHost: '127.0.0.1', clientPort: 0 }
  const leases = { leaseEntriesMax: 1_000_000, leaseCheckMs: 1000 }
  const options = { nodeId: 1, dataDir: temporaryDirectory(), join: [], peers: [], signal: abort.signal }
  const joining = ClusterNode.join({ ...options, ...ports, ...leases }, { ...thisMachine, startActors })
  await expect(joining).rejects.toThrow('aborted')
  await closed
})
