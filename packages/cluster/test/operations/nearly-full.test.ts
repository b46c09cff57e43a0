import { expect, test } from 'vitest'
import { Client } from '../world/clients.js'
import { quietCluster } from '../world/quiet-cluster.js'

const LARGE = 'x'.repeat(12_000)

test.each([
  [1, 1],
  [3, 1],
  [3, 3],
])(
  'of %i nodes, %i without room for a batch take few leases, and are not ready until there is room',
  async (size, full) => {
    const { world, lines, ask, holderOf } = await quietCluster(size)
    const leader = await holderOf('trips')
    const nodes = full === 1 ? [leader] : world.nodes
    await ask(leader, 'PUT trips before')
    // The simulated disk would not get the room of a failed write back.
    let bytesFree = 8000
    for (const { disk } of nodes) {
      let taken = 0
      Object.defineProperty(disk, 'bytesFree', {
        get: () => bytesFree - taken,
        set(left: number) {
          taken = bytesFree === Number.POSITIVE_INFINITY ? 0 : bytesFree - left
          world.clock.after(0, () => {
            taken = 0
          })
        },
      })
    }
    let isOver = false
    const write = async (): Promise<void> => {
      for (const client = new Client(world, leader); !isOver; await client.pause(500))
        await client.ask(`PUT trips ${LARGE}`)
    }
    const writing = write()
    await world.pass(10_000)
    const since = lines.length
    for (let look = 0; look < 100; look++) {
      await world.pass(200)
      expect(leader.node!.obstacle).toMatch(/trips\/0: its files cannot be used/)
    }
    expect(lines.slice(since).filter((line) => /trips\/0: lease \d+ taken/.test(line)).length).toBeLessThanOrEqual(2)
    // Readers are served meanwhile.
    expect(await ask(leader, 'GET trips')).toEqual(['OK before'])
    bytesFree = Number.POSITIVE_INFINITY
    await world.until('all are ready', () => nodes.every(({ node }) => node!.obstacle === undefined), 3000)
    isOver = true
    await world.settled('the writer ends', writing)
    expect(await ask(leader, 'PUT trips after')).toEqual(['OK'])
  },
)
