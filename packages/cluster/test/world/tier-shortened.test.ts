import { UNNAMED_PRODUCER_ID_MIN, verifyLog } from '@walrus-log/core'
import { expect, onTestFailed, test } from 'vitest'
import { batchOf } from '#cluster/replication/values.js'
import { Client } from './clients.js'
import { firstOnDisk, TierClient, TOPIC } from './tier-client.js'
import { World, type WorldNode } from './world.js'
import { WorldStore } from './world-store.js'

const FOLDER = '/data/node-1'

const LOSSES: Record<string, (node: WorldNode) => void> = {
  'its folder is removed': ({ disk }) => {
    for (const name of [`${TOPIC}/0`, '.partitions']) disk.removeTree(`${FOLDER}/${name}`)
  },
  'a repair truncates it': ({ disk }) => {
    const name = disk
      .list(`${FOLDER}/${TOPIC}/0`)
      .filter((file) => file.endsWith('.log'))
      .sort()[2]
    const file = disk.open(`${FOLDER}/${TOPIC}/0/${name}`, 'write')
    file.write(new Uint8Array(8).fill(1), 0, 8, 200)
    file.close()
    Array.from(verifyLog({ fs: disk, directory: FOLDER, repair: 'cut', nowMs: 0 }))
  },
}

/** Sets up a single-node cluster whose node is down and has lost records that the bucket still has. */
async function shortened(loss: string, midway = async (_client: TierClient): Promise<unknown> => undefined) {
  const lines: string[] = []
  onTestFailed(() => console.error(lines.join('\n')))
  const world = new World(1, (line) => lines.push(line))
  const store = new WorldStore(world)
  const done = <Value>(promise: Promise<Value>): Promise<Value> => world.settled('the call completes', promise)
  await world.grow(1)
  const [node] = world.nodes
  const client = new TierClient(world)
  await done(client.create({ localRetention: { bytes: 5000 } }))
  await done(client.append(20))
  await done(midway(client))
  await done(client.append(10))
  await world.pass(4000)
  const storedEnd = Math.max(...store.objects().map(({ next = 0 }) => next))
  expect(firstOnDisk(node)).toBeLessThan(storedEnd - 20)
  world.kill(node, false)
  LOSSES[loss](node)
  // Remove this file, as the node's error message advises for a replica that was restored from an older backup.
  node.disk.remove(`${FOLDER}/.synced/${TOPIC}.0`)
  return { world, node, client, bucket: store.bucket, store, storedEnd, lines, done }
}

test.each(Object.keys(LOSSES))('the only replica continues from the last offset in the bucket, if %s', async (loss) => {
  const { world, node, client, storedEnd, done } = await shortened(loss)
  world.start(node)
  await world.until('the node serves', () => node.node !== undefined)

  const text = new Client(world, node)
  const written = Array.from({ length: 100 }, (_, count) => `new ${count} `.padEnd(100, 'x'))
  for (const value of written) expect(await done(text.ask(`PUT ${TOPIC} ${value}`))).toBe('OK')
  await world.until('they have left the disk', () => firstOnDisk(node) > storedEnd)
  const read: string[] = []
  for (let got = await done(text.ask(`GET ${TOPIC}`)); got !== 'EMPTY'; got = await done(text.ask(`GET ${TOPIC}`)))
    read.push(got!.slice('OK '.length))
  expect(read.filter((value) => value.startsWith('new')).length).toBe(written.length)
  expect(read).toEqual([...client.records.slice(1, storedEnd).map((record) => record!.value), ...written])
})

test.each(Object.keys(LOSSES))(
  'the only replica waits until it can read the producer state from the bucket, if %s',
  async (loss) => {
    const { world, node, client, bucket, storedEnd, lines, done } = await shortened(loss)
    bucket.outage = 'transient'
    world.start(node)
    let isOpen = false
    const reopened = client.reopen().finally(() => {
      isOpen = true
    })
    await world.until('it says why it waits', () => lines.some((line) => line.includes("its producers' sequences")))
    await world.pass(5000)
    expect(isOpen).toBe(false)
    bucket.heal()
    // The last offset is `storedEnd - 1`, and sequences are one lower than offsets, because sequence 0 is at offset 1.
    expect(await done(reopened)).toEqual({ epoch: 2, lastSequence: storedEnd - 2 })
  },
)

test.each(Object.keys(LOSSES))(
  'an unnamed producer does not duplicate a batch that is in the bucket, if %s',
  async (loss) => {
    const origin = { producerId: UNNAMED_PRODUCER_ID_MIN + 7, producerEpoch: 0, sequenceFirst: 0, timestampMs: 1 }
    const batch = batchOf([{ key: null, value: Buffer.from('once') }], origin)
    const send = (client: TierClient) =>
      client.insist((cluster) => cluster.append(client.place, { batch, isFirst: true }))
    let offset = -1
    const { world, node, client, store, done } = await shortened(loss, async (client) => {
      offset = await send(client)
      client.records.push({ value: 'once', timestampMs: 1 })
    })
    expect(store.objects().findLast(({ level }) => level === 0)!.first).toBeGreaterThan(offset)
    world.start(node)
    expect(await done(send(client))).toBe(offset)
  },
)

test('if the last object is lost, the only replica continues once a takeover has accepted the loss', async () => {
  const { world, node, client, store, storedEnd, lines, done } = await shortened('its folder is removed')
  const { key, name } = store.objects().findLast(({ level }) => level === 0)!
  store.bucket.objects.delete(key)
  world.start(node)
  await world.until('it names the object', () => lines.some((line) => line.includes(name)))
  expect((await done(world.at(node).takeOverStore(true))).lost).toMatchObject([{ first: 0, next: storedEnd }])
  expect(await done(client.insist((cluster) => cluster.ends(client.place)))).toMatchObject({ first: storedEnd })
})
