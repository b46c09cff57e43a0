// Makes a queue with idempotent producers roll on a disk without a free block. Run it in a mount namespace of its own.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import path from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { Walrus } from 'walrus-log'

const [disk] = process.argv.slice(2)
execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=16m', 'tmpfs', disk])
const walrus = await Walrus.open(path.join(disk, 'data'), { shared: true, writerThreadsMax: 1 })
const mails = await walrus.queue('mails')
const input = 'x'.repeat(100_000)
for (let job = 0; job < 20; job++) await mails.add(input, { id: `job ${job}` })

const other = fs.openSync(path.join(disk, 'other'), 'a')
const fill = () => assert.throws(() => fs.writeFileSync(other, Buffer.alloc(16 * 2 ** 20)), { code: 'ENOSPC' })
fill()
await assert.rejects(async () => {
  for (;;) await mails.add(input)
}, /DISK_FULL/)

// Each entry takes a few blocks, and frees none.
const folder = path.join(disk, 'data/default/mails/0')
const count = (/** @type {string} */ suffix) => fs.readdirSync(folder).filter((name) => name.endsWith(suffix)).length
for (let job = 0; count('.log') < 3; job++) {
  fill()
  await mails.cancel(`job ${job}`)
}
while (count('.producers') < 2) {
  fill()
  await setTimeout(5)
}
console.log('sealed')
await walrus.close()
