import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { publishFile } from '@walrus-log/core'
import { expect, onTestFinished, test, vi } from 'vitest'
import { ReadApi } from '#cluster/node/api/reads.js'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { Client } from '../../packages/cluster/test/world/clients.js'
import { oneOf } from '../../packages/cluster/test/world/events.js'
import { World } from '../../packages/cluster/test/world/world.js'
import type { SimulatedDisk } from '../../packages/core/test/support/simulated-disk.js'
import { timesOf } from '../../packages/core/test/support/stride.js'

// The archive contains three node directories written by commit 097a3404, the last with `__shared_cursors`. Entry n of a topic is "TOPIC
// n".
// `GET` had returned four of the nine entries of `trips`, and none of `unread`. `gone` was read and deleted. `again` was deleted after five
// entries and recreated, and two of its new entries were read. The group `billing` had committed seven records of `trips`.
const ARCHIVE = fileURLToPath(new URL('former-cursors.tar.gz', import.meta.url))

function copyTo(disk: SimulatedDisk, from: string, to: string): void {
  disk.makeDirectory(to)
  for (const entry of fs.readdirSync(from, { withFileTypes: true })) {
    const source = path.join(from, entry.name)
    if (entry.isDirectory()) copyTo(disk, source, `${to}/${entry.name}`)
    else publishFile(disk, to, entry.name, fs.readFileSync(source))
  }
  disk.syncDirectory(path.dirname(to))
}

test("GET resumes from an earlier version's cursors, even if nodes lose power while migrating them", async () => {
  const directory = temporaryDirectory()
  execFileSync('tar', ['-xzf', ARCHIVE, '-C', directory])
  const { read } = ReadApi.prototype
  const reads = vi.spyOn(ReadApi.prototype, 'read')
  onTestFinished(() => reads.mockRestore())
  for (let seed = 1; seed <= timesOf(3, 300); seed++) {
    const world = new World(seed)
    const { nodes, random } = world
    for (const { id, disk } of [world.add(), world.add(), world.add()]) {
      disk.makeDirectory('/data')
      disk.syncDirectory('/')
      copyTo(disk, path.join(directory, `data/node-${id}`), `/data/node-${id}`)
    }
    // In some stories, the old cursors stay unreadable until the first GET has waited for a long time.
    const readableMs = seed % 3 === 1 ? 15_000 : 0
    reads.mockImplementation(function (this: ReadApi, partition, ...rest) {
      const isEarly = partition === '__shared_cursors/0' && world.clock.nowMs() < readableMs
      return isEarly ? Promise.reject(new Error('no copy answers')) : read.call(this, partition, ...rest)
    })
    const get = (topic: string) => world.settled(`GET ${topic}`, new Client(world).ask(`GET ${topic}`))
    await world.pass(60_000, () => world.serving.length > 0)
    for (let count = seed % 4; count > 0; count--) {
      await world.pass(random() * oneOf(random, [100, 1500]))
      const node = oneOf(random, nodes)
      world.kill(node, true)
      world.start(node)
    }
    await world.pass(60_000, () => world.serving.length === 3)
    const answers = [await get('trips'), await get('again'), await get('unread'), await get('gone')]
    expect(answers, `seed ${seed}`).toEqual(['OK trips 4', 'OK again 2', 'OK unread 0', 'ERR unknown topic gone'])

    for (const node of nodes) world.kill(node, true)
    for (const node of nodes) world.start(node)
    await world.until('all nodes serve', () => world.serving.length === 3)
    expect(await get('trips'), `seed ${seed}`).toBe('OK trips 5')
    const { topics } = await world.settled('the status', world.at(nodes[0]).status())
    expect(topics.map(({ name }) => name).sort()).toEqual(['__cursors', 'again', 'trips', 'unread'])
    const { holder: leader } = topics.find(({ name }) => name === '__cursors')!.partitions[0]
    expect(await world.settled('the groups', world.at(nodes[leader - 1]).groups('trips'))).toMatchObject([
      { group: '__get', members: 1, cursors: [{ offset: 6 }] },
      { group: 'billing', members: 0, cursors: [{ offset: 7 }] },
    ])
  }
})
