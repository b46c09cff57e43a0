import { readWholeFile } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { backupCluster } from '#cluster/backup/cluster-backup.js'
import { ClusterDestination } from '#cluster/client/cluster-destination.js'
import { adopt } from '#cluster/node/membership/adoption.js'
import type { Credentials } from '#cluster/security/access.js'
import { NO_RIGHTS } from '#cluster/security/rights.js'
import { caKeyOf } from '#cluster/security/secret.js'
import { hashToken, makeToken, secretTokenOf } from '#cluster/security/token.js'
import { tokenKeysOf } from '#cluster/security/token-entries.js'
import { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { Client } from './clients.js'
import { addressOf, CLIENT_PORT, SECRET_FILE, World } from './world.js'

async function secureCluster(count: number) {
  const world = new World(1)
  const secret = world.useSecret()
  await world.grow(count)
  await world.pass(2000)
  const done = <Value>(promise: Promise<Value>): Promise<Value> => world.settled('the call', promise)
  const client = new Client(world, world.nodes[0])
  expect([await done(client.ask('REGISTER trips')), await done(client.ask('PUT trips to-the-sea'))]).toEqual([
    'OK',
    'OK',
  ])
  return { world, secret, done }
}

function connect(world: World, credentials: Credentials) {
  const { machine } = world.program()
  const seeds = [{ host: addressOf(world.nodes[0].host), port: CLIENT_PORT }]
  return { machine, cluster: new ClusterDestination(machine, seeds, 30_000, undefined, undefined, credentials) }
}

function textBelow(disk: SimulatedDisk, path: string): string {
  try {
    return Buffer.from(readWholeFile(disk, path, 2 ** 26)).toString('latin1')
  } catch {
    return disk
      .list(path)
      .map((name) => name + textBelow(disk, `${path}/${name}`))
      .join('\n')
  }
}

test('a backup holds no credentials, and is restored as a secure cluster without tokens', async () => {
  const { world, secret, done } = await secureCluster(3)
  const token = makeToken('billing', caKeyOf(secret))
  const keys = tokenKeysOf(token)
  await done(
    world.at(world.nodes[0]).createToken('billing', { rights: NO_RIGHTS, keys, lifetimeMs: null, isAgain: false }),
  )
  const disk = new SimulatedDisk()
  const { machine, cluster } = connect(world, { secret })
  const open: SimulatedDisk['open'] = (...args) => ({
    ...disk.open(...args),
    startSync(onSynced) {
      this.sync()
      machine.soon(() => onSynced(undefined))
    },
  })
  const fs = new Proxy(disk, { get: (_, name: 'open') => (name === 'open' ? open : disk[name as 'list'].bind(disk)) })
  await done(backupCluster({ machine: { ...machine, fs }, cluster, target: '/data/default', verify: true }))
  const [backup, onNode] = [disk, world.nodes[0].disk].map((each) => textBelow(each, '/data'))
  expect(backup).toContain('to-the-sea')
  expect(onNode).toContain(hashToken(token))
  for (const text of [secret, secretTokenOf(secret), token]) expect(backup + onNode).not.toContain(text.slice(-43))
  for (const text of ['billing', ...JSON.stringify(keys).match(/[\w+/]{20,}/g)!]) expect(backup).not.toContain(text)

  adopt(
    { fs: disk, lock: () => ({ release() {} }), dateMs: () => 0 },
    { dataDir: '/data', namespace: 'default', node: 1 },
  )
  const restored = new World(2)
  restored.useSecret()
  restored.files.set(SECRET_FILE, secret)
  restored.credentials = { secret }
  const first = restored.add(false, { disk })
  await restored.grow(3)
  expect(await restored.settled('the status', restored.at(first).status())).toMatchObject({ security: 'secure' })
  expect(await restored.settled('the record', new Client(restored, first).ask('GET trips'))).toBe('OK to-the-sea')
  await expect(restored.settled('the call', restored.at(first, undefined, { token }).nodes())).rejects.toThrow(
    'UNAUTHENTICATED',
  )
})

test('a node that is removed from a secure cluster learns of its removal', async () => {
  const { world, done } = await secureCluster(4)
  const [leaving, other] = world.nodes
  for (let count = 0; count < 100 && !leaving.isExcluded; count++) {
    world
      .at(other)
      .remove(leaving.id)
      .catch(() => {})
    await world.pass(500)
  }
  expect(leaving.isExcluded).toBe(true)
  await world.pass(5000)
  expect(await done(world.at(other).status())).toMatchObject({
    security: 'secure',
    nodes: [{ id: 2 }, { id: 3 }, { id: 4 }],
  })
  expect(await done(new Client(world, other).ask('GET trips'))).toBe('OK to-the-sea')
})
