// Uses up the inodes of a disk beside a queue. Run it in a mount namespace of its own.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import path from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { Cluster, Walrus } from 'walrus-log'

const [disk, kind] = process.argv.slice(2)
const INPUT = Buffer.alloc(1e6)

execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=150m,nr_inodes=200', 'tmpfs', disk])
const dataDir = path.join(disk, 'data')
const walrus = await (kind === 'node'
  ? Cluster.join({ dataDir, raftPort: 0, clientPort: 0 })
  : Walrus.open(dataDir, { shared: kind === 'shared' }))
const mails = await walrus.queue('mails', { codec: 'bytes' })
const add = () => mails.add(INPUT).catch((error) => void assert.equal(error.code, 'DISK_FULL'))

let added = 0
for (; added < 40; added++) assert(await add())
await mails.counts()
// A trim may need the seals of the segments, which follow a roll.
const folder = path.join(dataDir, kind === 'node' ? 'node-1' : 'default', 'mails/0')
const count = (/** @type {string} */ suffix) => fs.readdirSync(folder).filter((name) => name.endsWith(suffix)).length
while (count('.index') < count('.log') - 1) await setTimeout(20)
assert.throws(
  () => {
    for (let file = 0; ; file++) fs.writeFileSync(path.join(disk, `upload-${file}`), '')
  },
  { code: 'ENOSPC' },
)
while (await add()) added++
assert(added <= 50, `${added} jobs were accepted`)

let runs = 0
mails.work(() => {
  runs++
  throw new Error('the mail server is down')
})
while ((await mails.counts()).failed < added) await setTimeout(20)
assert.equal(runs, added)

// The queue's own segments free inodes.
assert.equal(await mails.clear('failed'), added)
while ((await add()) === undefined) await setTimeout(20)
await walrus.close()
console.log('done')
