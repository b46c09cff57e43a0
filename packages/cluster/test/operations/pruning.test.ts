import { readWholeFile } from '@walrus-log/core'
import { expect, onTestFinished, test, vi } from 'vitest'
import { Metadata } from '#cluster/controller/metadata.js'
import { leaseKey, type NodeEntry, nodeKey } from '#cluster/metadata/catalog.js'
import { LEASES_KEPT } from '#cluster/metadata/pruning.js'
import type { RegisterChange } from '#cluster/metadata/registers.js'
import { replayWals } from '#cluster/replication/storage/replica-storage.js'
import { NO_RIGHTS } from '#cluster/security/rights.js'
import { isClusterHealthy } from '../world/checks.js'
import { Client } from '../world/clients.js'
import { World, type WorldNode } from '../world/world.js'

/** Three nodes whose leases end after each record. With a small `entriesMax`, they prune leases immediately. */
async function scene(entriesMax: number) {
  const applied = vi.spyOn(Metadata.prototype, 'appliedEntries')
  onTestFinished(() => applied.mockRestore())
  const lines: string[] = []
  const world = new World(1, (line) => lines.push(line))
  Object.assign(world.ways, { entriesMax, leaseEntriesMax: 1, leaseCheckMs: 100 })
  await world.grow(3)
  const done = <Value>(promise: Promise<Value>): Promise<Value> => world.settled('the call completes', promise)
  const [first] = world.nodes
  // The first node is never restarted.
  const metadata = applied.mock.contexts[0] as Metadata
  const ask = (request: string, node = first) => done(new Client(world, node).ask(request))
  const write = async (count: number): Promise<void> => {
    for (let index = 0; index < count; index++) {
      expect(await ask(`PUT trips ${index}`)).toBe('OK')
      await world.pass(300)
    }
  }
  const keysWith = (text: string): string[] => [...metadata.registers.everSet()].filter((key) => key.includes(text))
  const trim = async (before: number): Promise<void> => {
    const { holder: leader } = await done(first.node!.parts.reads.partitionStatus('trips', 0))
    await done(world.at(world.nodes[leader - 1]).trim('trips/0', before))
  }
  const deleteTopic = async (): Promise<void> => {
    const { createdMs } = (await done(world.at(first).topicConfigs())).find(({ name }) => name === 'trips')!
    await done(world.at(first).deleteTopic('trips', createdMs))
  }
  const change = (wanted: RegisterChange): Promise<boolean> =>
    done(new Promise((resolve) => first.program!.machine.soon(() => resolve(metadata.change(wanted)))))
  const rewrite = ({ id }: WorldNode, fields: { [Name in keyof NodeEntry]?: NodeEntry[Name] | undefined }) => {
    const { value, version } = metadata.registers.get(nodeKey(id))!
    return change({ expected: [[nodeKey(id), version]], set: [[nodeKey(id), { ...(value as NodeEntry), ...fields }]] })
  }
  await ask('REGISTER trips')
  return { world, lines, done, metadata, ask, write, keysWith, trim, deleteTopic, change, rewrite }
}

const contentOf = (disk: WorldNode['disk'], file: string): string =>
  Buffer.from(readWholeFile(disk, file, 2 ** 20)).toString()
const identityOf = ({ disk, id }: WorldNode): string => contentOf(disk, `/data/node-${id}/node.json`)

test("a deleted topic's leases are pruned", async () => {
  const { world, write, keysWith, deleteTopic } = await scene(100_000)
  await write(12)
  expect(keysWith('lease/trips/').length).toBeGreaterThan(10)
  await deleteTopic()
  await world.pass(3000)
  expect(keysWith('trips/')).toEqual([])
  expect(world.nodes[0].node!.parts.catalog.features).not.toContain('pruning')
})

test('a proposal made before pruning does not bring a lease back', async () => {
  const { world, done, metadata, write, keysWith, deleteTopic } = await scene(100_000)
  await write(3)
  const prototype = Object.getPrototypeOf(metadata.registers)
  const apply = vi.spyOn(prototype, 'apply')
  onTestFinished(() => apply.mockRestore())
  await write(1)
  const changes = apply.mock.calls.map(([change]) => change as RegisterChange)
  const proposal = changes.findLast(({ set }) => set[0][0].startsWith('lease/trips/'))!
  await deleteTopic()
  await world.pass(3000)
  expect(await done(metadata.change(proposal))).toBe(false)
  expect(keysWith('trips/')).toEqual([])
})

test('trimmed leases are pruned, and each node records that', async () => {
  const { world, ask, write, keysWith, trim } = await scene(3)
  await write(30)
  expect(keysWith('lease/trips/').length).toBeGreaterThan(25)
  await trim(28)
  await world.pass(5000)
  expect(keysWith('lease/trips/').length).toBeLessThanOrEqual(LEASES_KEPT + 1)
  expect(keysWith('lease/trips/')).not.toContain(leaseKey('trips/0', 5))
  expect(await ask('GET trips')).toBe('OK 28')
  expect(await ask('FETCH trips 5 0')).toMatch(/^ERR .*are trimmed/)
  for (const node of world.nodes) expect(JSON.parse(identityOf(node)).features).toContain('pruning')
})

test("deleted topics' names are pruned, and stale requests do not reach a new topic with the same name", async () => {
  const { world, done, ask, write, keysWith, deleteTopic, change } = await scene(3)
  await ask('REGISTER kept')
  await ask('PUT kept one')
  await write(1)
  await deleteTopic()
  const set = Array.from({ length: 1000 }, (_, index): [string, unknown][] => [
    [`topic/old-${index}`, null],
    [`name/old-${index}`, `old-${index}`],
    [`deleted/old-${index}`, { count: 1, untilMs: 0 }],
  ]).flat()
  await change({ expected: set.map(([key]) => [key, 0]), set })
  await world.until('the names are pruned', () => keysWith('/old-').length === 0, 120_000)
  await world.pass(1000)
  expect(keysWith('trips')).toEqual([])
  const stale = () => done(world.at(world.nodes[0]).ends('trips/0', null))
  await expect(stale()).rejects.toMatchObject({ code: 'UNKNOWN_TOPIC' })
  expect([await ask('REGISTER trips'), await ask('PUT trips new'), await ask('GET trips')]).toEqual([
    'OK',
    'OK',
    'OK new',
  ])
  expect(keysWith('lease/trips')[0]).toBe('lease/trips~1/0/1')
  await expect(stale()).rejects.toMatchObject({ code: 'UNKNOWN_TOPIC' })
  expect(await ask('GET kept')).toBe('OK one')
})

test('a token that is recreated while its tombstone is being pruned is kept', async () => {
  const { world, metadata, change } = await scene(3)
  const keys = ['token/app', 'used-hash/a', 'used-hash/b']
  const entry = { rights: NO_RIGHTS, createdMs: 0, tokens: [] }
  const original = Metadata.prototype.change
  let created: Promise<boolean> | undefined
  const changing = vi.spyOn(Metadata.prototype, 'change').mockImplementation(async function (this: Metadata, ...given) {
    if (given[0].drop?.includes(keys[0])) {
      const expected: [string, number][] = [[keys[0], this.registers.versionOf(keys[0])]]
      created ??= original.call(this, { expected, set: [[keys[0], entry]] })
      await created
    }
    return original.apply(this, given)
  })
  onTestFinished(() => changing.mockRestore())
  await change({ expected: keys.map((key) => [key, 0]), set: keys.map((key) => [key, null]) })
  await world.until('a node prunes', () => created !== undefined)
  await world.pass(5000)
  expect(metadata.registers.get(keys[0])?.value).toEqual(entry)
})

test('restarts of an idle cluster leave a bounded number of leases', async () => {
  const { world, done, write, keysWith, ask } = await scene(3)
  await write(1)
  // A drain moves the lease off the first node, and the other two then pass it back and forth.
  await done(world.at(world.nodes[0]).drain(1))
  for (let round = 0; round < 20; round++) {
    const node = world.nodes[1 + (round % 2)]
    await world.settled('it stops', world.stop(node))
    world.start(node)
    await world.until('it is back', () => node.node !== undefined)
    await world.pass(2000)
  }
  const { current_segment: newest } = await done(world.nodes[0].node!.parts.text.state('trips'))
  expect(newest).toBeGreaterThan(LEASES_KEPT + 8)
  expect(keysWith('lease/trips/').length).toBeLessThanOrEqual(LEASES_KEPT + 3)
  expect(await ask('GET trips')).toBe('OK 0')
})

test('a replica whose last lease was pruned discards its uncommitted tail', async () => {
  const { world, lines, done, ask, write, keysWith, trim } = await scene(3)
  await world.pass(2000)
  const statusAt = (node: WorldNode) => done(node.node!.parts.reads.partitionStatus('trips', 0))
  do await write(1)
  while ((await statusAt(world.nodes[0])).holder === 1 || (await statusAt(world.nodes[0])).next! < 3)
  const { holder: leader, next } = await statusAt(world.nodes[0])
  const away = world.nodes[leader - 1]
  const client = new Client(world, away)
  await done(client.ask('STATE trips'))
  for (const { host } of world.nodes) if (host !== away.host) world.net.cut.add(`${away.host}>${host}`)
  // Send a single batch, so that no later lease begins at a batch boundary.
  void Promise.all(client.askTogether(Array.from({ length: 40 }, () => 'PUT trips stale')))
  await world.pass(500)
  const leases = keysWith('lease/trips/').length
  world.kill(away, false)
  world.net.cut.clear()
  // The other nodes prune only while this one is running, so save its stale replica now and restore it afterwards.
  const folder = `/data/node-${away.id}/trips`
  const backup = away.disk.clone()
  replayWals({ ...world.nodes[0].program!.machine, fs: backup }, `/data/node-${away.id}`)
  // If it were back before the failover, it would go on leading, and commit its tail.
  await world.until('another node leads', () => keysWith('lease/trips/').length > leases)
  world.start(away)
  await world.until('it is back', () => away.node !== undefined)
  await write(30)
  await trim(next! + 28)
  await world.until('the leases are pruned', () => keysWith('lease/trips/').length <= LEASES_KEPT + 4)
  await done(world.stop(away))
  for (const name of [folder, `/data/node-${away.id}/.synced`]) copyTree(backup, away.disk, name)
  away.disk.remove(`/data/node-${away.id}/watermarks`)
  world.start(away)
  await world.until(
    'the cluster is healthy',
    async () => away.node !== undefined && (await done(isClusterHealthy(world, { copiesMin: 3 }))),
  )
  await world.pass(3000)
  const textOf = (disk: WorldNode['disk']) =>
    disk
      .list(`${folder}/0`)
      .map((name) => contentOf(disk, `${folder}/0/${name}`))
      .join()
  expect(textOf(backup)).toContain('stale')
  expect(textOf(away.disk)).not.toContain('stale')
  expect(lines.filter((line) => /trips\/0: its files cannot/.test(line))).toEqual([])
  expect(await ask('GET trips')).toBe('OK 28')
})

function copyTree(from: WorldNode['disk'], to: WorldNode['disk'], name: string): void {
  let names: string[] | undefined
  try {
    names = from.list(name)
  } catch {
    // The entry is a file, not a directory.
  }
  if (names !== undefined) {
    to.removeTree(name)
    to.makeDirectory(name)
    for (const inner of names) copyTree(from, to, `${name}/${inner}`)
    return
  }
  const [source, target] = [from.open(name, 'read'), to.open(name, 'create')]
  const bytes = new Uint8Array(source.size())
  target.write(bytes, 0, source.read(bytes, 0, bytes.length, 0), 0)
  for (const file of [source, target]) file.close()
}
