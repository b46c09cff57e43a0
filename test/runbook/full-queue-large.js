// Fills a disk with done jobs behind a delayed job of the largest size, and clears them. Run it in a mount namespace of its own.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import path from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { Cluster, Walrus } from 'walrus-log'

const [disk, kind] = process.argv.slice(2)
const LARGE = Buffer.alloc(64 * 2 ** 20 - 8192, 1)
const INPUT = Buffer.alloc(2e6, 2)

execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=260m', 'tmpfs', disk])
const dataDir = path.join(disk, 'data')
const open = () =>
  kind === 'node'
    ? Cluster.join({ dataDir, raftPort: 0, clientPort: 0 })
    : Walrus.open(dataDir, { shared: kind === 'shared' })

let walrus = await open()
let uploads = await walrus.queue('uploads', { codec: 'bytes' })
await uploads.add(LARGE, { id: 'next week', afterMs: 7 * 86_400_000 })
// The size of the job must outlast the process.
await walrus.close()
walrus = await open()
uploads = await walrus.queue('uploads', { codec: 'bytes' })

const add = () => uploads.add(INPUT).catch((error) => void assert.equal(error.code, 'DISK_FULL'))
uploads.work(() => {})
for (let job = await add(); job !== undefined; job = await add()) await uploads.result(job.id)

assert((await uploads.clear('done')) > 20)
for (let count = 0; count < 20; count++) while ((await add()) === undefined) await setTimeout(20)
assert(LARGE.equals(/** @type {Uint8Array} */ ((await uploads.get('next week'))?.input)))
await walrus.close()
console.log('done')
