import { backupLog, encodeBatch, PartitionLog, TopicStore } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { adopt } from '#cluster/node/membership/adoption.js'
import { Client } from './clients.js'
import { firstOnDisk, TIERED, TOPIC } from './tier-client.js'
import { newToken } from './tokens.js'
import { World } from './world.js'
import { WorldStore } from './world-store.js'

// Tests of reading offsets that only the object store has: through the text protocol, with tokens, and after an adoption.

const values = (count: number): string[] => Array.from({ length: count }, (_, number) => `order ${number}`)

/** Fetches all entries from the start of `lease`. */
async function fetchAll(world: World, client: Client, lease: number): Promise<string[]> {
  const fetched: string[] = []
  for (let offset = 0; ;) {
    const answer = await world.settled('the answer', client.ask(`FETCH ${TOPIC} ${lease} ${offset}`))
    if (answer === 'EMPTY') return fetched
    const [, next, value] = /^OK (\d+) (.*)$/.exec(answer!) ?? expect.fail(answer)
    offset = Number(next)
    fetched.push(value)
  }
}

test('FETCH and GET need the right to consume, and do not mistake a store outage for a gap or the end', async () => {
  const world = new World(1)
  const { bucket } = new WorldStore(world)
  const secret = world.useSecret()
  const done = <Value>(promise: Promise<Value>): Promise<Value> => world.settled('the call completes', promise)
  await world.grow(2)
  const [one, two] = world.nodes
  await done(world.at(one).openTopic(TOPIC, { ...TIERED, copies: 1 }))
  const clientWith = async (name: string, right: 'produce' | 'consume'): Promise<Client> => {
    const { token, request } = newToken(world, secret, name, { [right]: [TOPIC], group: ['*'] })
    await done(world.at(one).createToken(name, request))
    return new Client(world, two, { token })
  }
  const [writer, reader] = [await clientWith('till', 'produce'), await clientWith('billing', 'consume')]
  for (const value of values(40)) expect(await done(writer.ask(`PUT ${TOPIC} ${value}`))).toBe('OK')
  await world.until('the disk has only the tail', () => Math.max(...world.nodes.map((node) => firstOnDisk(node))) >= 24)

  expect(await done(writer.ask(`FETCH ${TOPIC} 1 0`))).toMatch(/^ERR FORBIDDEN/)
  bucket.outage = 'transient'
  expect(await done(reader.ask(`FETCH ${TOPIC} 1 0`))).toMatch(/^ERR STORE_UNAVAILABLE: /)
  const first = reader.ask(`GET ${TOPIC}`)
  await world.pass(3000)
  bucket.heal()
  const got = [await done(first)]
  while (got.at(-1) !== 'EMPTY') got.push(await done(reader.ask(`GET ${TOPIC}`)))
  expect(got).toEqual([...values(40).map((value) => `OK ${value}`), 'EMPTY'])
  expect(await fetchAll(world, reader, 1)).toEqual(values(40))
})

test.each(['the backup', 'the folder without its store marker'])(
  "%s of a log with durability 'store' can be adopted, and its segments move into the cluster's store",
  async (source) => {
    const world = new World(1)
    new WorldStore(world)
    const node = world.add()
    const { disk } = node
    const directory = source === 'the backup' ? '/log/default' : '/data/default'
    new TopicStore(disk, directory).open(TOPIC, TIERED, { durability: 'store' }, 0)
    const log = PartitionLog.open({
      fs: disk,
      directory: `${directory}/${TOPIC}/0`,
      partition: 0,
      segmentBytes: 4096,
      segmentEntries: TIERED.segmentEntries,
      recovery: 'strict',
      now: () => 0,
    })
    for (const [sequenceFirst, value] of values(40).entries()) {
      const origin = { producerId: 1, producerEpoch: 0, sequenceFirst, timestampMs: 0 }
      log.appendBatch(encodeBatch([{ value: Buffer.from(value) }], origin).region, 0)
    }
    log.sync()
    log.close()
    disk.makeDirectory('/data/default')
    if (source === 'the backup')
      Array.from(backupLog({ fs: disk, directory, target: '/data/default', verify: true, nowMs: 0 }))
    const machine = { fs: disk, lock: () => ({ release() {} }), dateMs: () => 0 }
    adopt(machine, { dataDir: '/data', namespace: 'default', node: 1 })

    await world.until('the node serves', () => node.node !== undefined)
    const config = await world.settled('it is open', world.at(node).openTopic(TOPIC, TIERED))
    expect(config.durability).toBe('disk')
    await world.until('the disk has only the tail', () => firstOnDisk(node) >= 24)
    // A log without watermarks is treated as restored, so its first lease number is higher than the epoch of its records.
    expect(await fetchAll(world, new Client(world, node), 2)).toEqual(values(40))
  },
)
