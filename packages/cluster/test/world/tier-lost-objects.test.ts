// Tests of objects that vanish from a cluster's bucket while the replicas still have their records.

import { expect, test } from 'vitest'
import { firstOnDisk, TierClient, TOPIC } from './tier-client.js'
import { World } from './world.js'
import { WorldStore } from './world-store.js'

/** Starts a cluster with 61 offsets. The bucket has most of them, and the disks have all of them. */
async function uploaded() {
  const lines: string[] = []
  const world = new World(1, (line) => lines.push(line))
  const store = new WorldStore(world)
  const done = <Value>(promise: Promise<Value>): Promise<Value> => world.settled('the call completes', promise)
  await world.grow(3)
  const client = new TierClient(world)
  await done(client.create({ localRetention: { bytes: 1e9 } }))
  await done(client.append(30))
  await world.pass(5000)
  const retain = (bytes: number) => done(client.cluster.openTopic(TOPIC, { localRetention: { bytes } }))
  const dropped = () =>
    world.until('the disks have only the tail', () => world.nodes.every((node) => firstOnDisk(node) >= 40))
  return { world, store, client, lines, done, retain, dropped }
}

test.each([
  ['the first object', 0, 0],
  ['an object below a page', 0, 2],
  ['an index page', 1, 0],
])('if %s is lost, it is uploaded again before the replicas drop its records', async (_, level, place) => {
  const { store, client, lines, done, retain, dropped } = await uploaded()
  const { key, name } = store.objects().filter((object) => object.level === level)[place]
  store.bucket.objects.delete(key)
  await retain(0)
  await dropped()
  expect(await done(client.readAll())).toBe(0)
  expect(lines.join('\n')).toContain(`${name} is missing from the cluster's store, so its records are uploaded again`)
})

test.each(['put back', 'trimmed'])(
  'after an index page for offloaded records is lost, no more records leave the disk until the page is %s',
  async (how) => {
    const { world, store, client, lines, done, retain, dropped } = await uploaded()
    const page = store.objects().findLast(({ level, first }) => level === 2 && first < 16)!
    await retain(6000)
    await world.pass(5000)
    const first = firstOnDisk(world.nodes[0])
    expect(first).toBeGreaterThan(page.first)
    const bytes = store.bucket.objects.get(page.key)!
    store.bucket.objects.delete(page.key)
    await retain(0)
    await world.pass(15_000)
    expect(firstOnDisk(world.nodes[0])).toBe(first)
    const before = Number(
      /put it back, or .* 'walrus trim \w+ --partition 0 --before (\d+) --cluster HOST:PORT'/.exec(
        lines.join('\n'),
      )![1],
    )
    if (how === 'put back') store.bucket.objects.set(page.key, bytes)
    else await done(Promise.resolve(world.at(world.nodes[0]).trim(`${TOPIC}/0`, before)))
    await dropped()
    expect(await done(client.readAll())).toBe(how === 'put back' ? 0 : before)
  },
)
