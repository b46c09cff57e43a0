// Fills a small disk beside a queue, and applies the remedy that it is given. Run it in a mount namespace of its own.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import path from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { Walrus } from 'walrus-log'

const [disk, filler, kind, remedy] = process.argv.slice(2)
const COMMAND = fileURLToPath(new URL('../../dist/command/main.js', import.meta.url))
const INPUT = 'x'.repeat(100_000)

execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=48m', 'tmpfs', disk])
const open = () => Walrus.open(path.join(disk, 'data'), { shared: kind === 'shared', writerThreadsMax: 1 })
/** @param {string} line */
const run = (line) => String(execFileSync(process.execPath, [COMMAND, ...line.split(' ').slice(1)], { cwd: disk }))

let walrus = await open()
let mails = await walrus.queue('mails')
await mails.add('renewal', { id: 'next week', afterMs: 7 * 86_400_000 })
/** @type {string[]} */
const added = []
async function add() {
  try {
    return added.push((await mails.add(INPUT)).id) > 0
  } catch (error) {
    assert.equal(/** @type {{ code: string }} */ (error).code, 'DISK_FULL')
    return false
  }
}
if (filler === 'another program') {
  while (added.length < 120) assert(await add())
  assert.throws(() => fs.writeFileSync(path.join(disk, 'other'), Buffer.alloc(48 * 2 ** 20)), { code: 'ENOSPC' })
}
while (await add());

// The backlog is worked off, in order, although no job can be added.
/** @type {string[]} */
const started = []
const worker = mails.work((_, { id }) => {
  started.push(id)
  throw new Error('the mail server is down')
})
while ((await mails.counts()).failed < added.length) await setTimeout(20)
assert.deepEqual(started, added)
assert.equal(await add(), false)
await worker.close()

const described = kind === 'shared' ? run('walrus queue describe mails') : ''
if (kind !== 'shared') await walrus.close()
run(remedy.replace('STATE', 'failed'))
if (kind !== 'shared') {
  // The command itself has freed the space.
  assert(fs.statfsSync(disk).bavail * 4096 > 4 * 2 ** 20)
  walrus = await open()
  mails = await walrus.queue('mails')
}
assert(await add())
mails.work(() => 'sent')
assert.equal(await mails.result(added[added.length - 1]), 'sent')
assert.equal((await mails.get('next week'))?.state, 'delayed')
await walrus.close()
console.log(described)
