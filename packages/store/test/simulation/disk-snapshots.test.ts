import path from 'node:path'
import { loadHistory, saveHistory, type TopicRequest, TopicStore } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { DIRECTORY, type Host, numbered, OpeningWorld } from '../support/opening-world.js'

const OLD = numbered('old', 6)
const wasPutAside = (host: Host): boolean => host.events.some(({ type }) => type === 'store-put-aside')
const settingsOf = ({ disk }: Host) => new TopicStore(disk, DIRECTORY).list()
const snapshotOf = ({ world, disk, name }: Host): Host => world.host(disk.clone(), name)

async function started(seed = 1): Promise<Host> {
  const host = await new OpeningWorld(seed).host().open()
  host.log('t', { retention: { ms: 1000 } })
  return host.append('t', OLD).append('other', ['x']).stored()
}

function change(host: Host, request: TopicRequest): Host {
  new TopicStore(host.disk, DIRECTORY).open('t', request, { durability: 'os' }, 1)
  host.changed('t')
  return host
}

test.each<[string, (host: Host) => unknown]>([
  ['a stronger durability', (host) => change(host, { durability: 'store' })],
  ['a longer retention', (host) => change(host, { retention: { ms: 1e9 } })],
  ['a deletion', (host) => host.delete('other')],
])('a snapshot of the disk does not undo %s', async (_, act) => {
  const host = await started()
  const snapshot = snapshotOf(host)
  act(host)
  await host.append('t', ['new']).close()
  await (await snapshot.open()).close()
  expect(wasPutAside(snapshot)).toBe(true)
  for (const next of [snapshot, await host.world.host().open()]) {
    expect(settingsOf(next)).toEqual(settingsOf(host))
    expect(next.values('t')).toEqual([...OLD, 'new'])
  }
})

test('a restored directory is reused after a crash, and the latest settings survive the opening of an older snapshot', async () => {
  const first = await change(await started(), { durability: 'disk' }).close()
  const host = await first.world.host().open()
  await host.append('t', ['unstored']).crash().open()
  expect([wasPutAside(host), host.values('t')]).toEqual([false, [...OLD, 'unstored']])
  const snapshot = snapshotOf(host)
  await change(host, { durability: 'store' }).close()
  expect(settingsOf(await snapshot.open())).toEqual(settingsOf(host))
})

test('a directory is reused after a power failure at any step of committing new settings', async () => {
  for (let step = 1; ; step++) {
    const host = change(await started(step), { durability: 'store' })
    const settings = settingsOf(host)
    host.disk.dieAt = host.disk.calls + step
    await host.stored().catch((error) => expect(host.disk.isDead, String(error)).toBe(true))
    const hasDied = host.disk.isDead
    host.disk.dieAt = undefined
    host.crash().disk.losePower(host.world.random)
    await (await host.open()).close()
    expect(wasPutAside(host), `step ${step}`).toBe(false)
    expect(settingsOf(await host.world.host().open()), `step ${step}`).toEqual(settings)
    if (!hasDied) return expect(step).toBeGreaterThan(5)
  }
})

test('a full disk does not block commits, and settings changed while it is full survive the opening of an older snapshot', async () => {
  const host = await started()
  const snapshot = snapshotOf(host)
  const { bytesFree } = host.disk
  change(host, { durability: 'store' }).append('t', ['new']).disk.bytesFree = 0
  await host.stored()
  expect(host.disk.timesFull).toBeGreaterThan(0)
  const elsewhere = new OpeningWorld()
  for (const [key, bytes] of host.world.bucket.objects) elsewhere.bucket.objects.set(key, bytes)
  const restored = await elsewhere.host().open()
  expect([settingsOf(restored), restored.values('t')]).toEqual([settingsOf(host), [...OLD, 'new']])

  host.disk.bytesFree = bytesFree
  await host.close()
  expect(settingsOf(await snapshot.open())).toEqual(settingsOf(host))
})

test('a snapshot does not undo a settings change that was made before the topic was first committed', async () => {
  const host = await new OpeningWorld().host().open()
  host.log('t', { retention: { ms: 1000 } })
  const snapshot = snapshotOf(host)
  await change(host, { retention: { ms: 1e9 } }).close()
  expect(settingsOf(await snapshot.open())).toEqual(settingsOf(host))
})

test('settings changed while the disk is full survive both a crash and the opening of an older snapshot', async () => {
  const host = await started()
  const snapshot = snapshotOf(host)
  const { bytesFree } = host.disk
  change(host, { retention: { ms: 1e9 } }).disk.bytesFree = 0
  ;(await host.stored()).crash().disk.bytesFree = bytesFree
  const elsewhere = new OpeningWorld()
  for (const [key, bytes] of host.world.bucket.objects) elsewhere.bucket.objects.set(key, bytes)
  expect(wasPutAside(await elsewhere.host(host.disk.clone(), host.name).open())).toBe(false)
  expect(settingsOf(await snapshot.open())).toEqual(settingsOf(host))
})

test("a snapshot that catches up adopts the bucket's history, and records that it may have lost data", async () => {
  const host = await started()
  host.log('reopened')
  await host.stored()
  const snapshot = snapshotOf(host)
  saveHistory(host.disk, path.join(DIRECTORY, 'reopened'), { epochId: 7, leaderEpoch: 0, partitions: [] })
  host.changed('reopened')
  await host.append('t', ['new']).close()
  await snapshot.open()
  const histories = ['t', 'reopened', 'other'].map((name) => loadHistory(snapshot.disk, path.join(DIRECTORY, name)))
  expect(histories.map(({ epochId, loss }) => [epochId, loss])).toEqual([
    [0, 'restore'],
    [7, 'restore'],
    [0, undefined],
  ])
})
