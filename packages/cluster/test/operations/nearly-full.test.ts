import { expect, test } from 'vitest'
import { Client } from '../world/clients.js'
import { quietCluster } from '../world/quiet-cluster.js'

const LARGE = 'x'.repeat(12_000)

test.each([
  [1, 1],
  [3, 1],
  [3, 3],
])(
  'nodes with nearly full disks take few leases, and are not ready until space is freed (nodes: %i, full disks: %i)',
  async (size, full) => {
    const { world, lines, ask, holderOf } = await quietCluster(size)
    const leader = await holderOf('trips')
    const nodes = full === 1 ? [leader] : world.nodes
    await ask(leader, 'PUT trips before')
    // The simulated disk does not release the space of a failed write, so do that here.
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
    for (let check = 0; check < 100; check++) {
      await world.pass(200)
      expect(leader.node!.obstacle).toMatch(/trips\/0: its files cannot be used/)
    }
    expect(lines.slice(since).filter((line) => /trips\/0: lease \d+ taken/.test(line)).length).toBeLessThanOrEqual(2)
    // Reads still work in the meantime.
    expect(await ask(leader, 'GET trips')).toEqual(['OK before'])
    bytesFree = Number.POSITIVE_INFINITY
    await world.until('all are ready', () => nodes.every(({ node }) => node!.obstacle === undefined), 3000)
    isOver = true
    await world.settled('the writer ends', writing)
    expect(await ask(leader, 'PUT trips after')).toEqual(['OK'])
  },
)
