import { fileBytes, RESERVE_FILE } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { quietCluster } from './quiet-cluster.js'

const RESERVE = `/data/node-1/raft/${RESERVE_FILE}`

test('failed starts leave the reserve as it was, so the node still starts on a full disk', async () => {
  const { world } = await quietCluster(1)
  world.rules = undefined
  const [node] = world.nodes
  const { disk } = node
  world.kill(node, false)
  const reserved = fileBytes(disk, RESERVE)
  expect(reserved).toBeGreaterThan(0)
  // A wildcard address is refused only after the node has written to its folder.
  Object.assign(node, {
    isWanted: false,
    flags: { raftAdvertiseHost: '0.0.0.0', join: [{ host: '10.0.0.9', port: 1 }] },
  })
  for (let start = 0; start < 10; start++) {
    // Another program takes whatever has become free. The rest stands for the replaced `node.json`, which this disk does not free.
    disk.bytesFree = 1024
    world.start(node)
    await world.until('it ends', () => node.program === undefined)
    expect(node.ending).toContain('other nodes cannot reach this one')
    expect(fileBytes(disk, RESERVE)).toBe(reserved)
  }
  disk.bytesFree = 0
  world.start(Object.assign(node, { flags: {} }))
  await world.until('it serves', () => node.node !== undefined)
})
