// Fills a disk with a topic, works off the backlog, and trims it. Run it in a mount namespace of its own.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import path from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { Cluster, Walrus } from 'walrus-log'

const [disk, kind] = process.argv.slice(2)
/** A long name makes a commit of about 350 bytes, so that those of the small records take twice the reserve. */
const GROUP = 'sender'.padEnd(200, '-')
const SMALL_RECORDS = 12_000

execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=200m', 'tmpfs', disk])
const dataDir = path.join(disk, 'data')
/** @param {number} [timeoutMs] */
const open = (timeoutMs) =>
  kind === 'node'
    ? Cluster.join({ dataDir, raftPort: 0, clientPort: 0, timeoutMs })
    : Walrus.open(dataDir, { shared: kind === 'shared' })

// A node tries an append on a full disk until its timeout.
let walrus = await open(5000)
let outbox = await walrus.topic('outbox', { codec: 'utf8' })
// A cluster cannot open a new topic on a full disk.
if (kind === 'node') await walrus.topic('outbox-failed', { codec: 'utf8' })
await outbox.append('0')
await outbox.consumer(GROUP, { follow: false }).each(() => {})
await outbox.appendBatch(Array.from({ length: SMALL_RECORDS }, (_, index) => String(index + 1)))
let end = SMALL_RECORDS + 1

/** Resolves to false if the disk is full. @param {number} bytes */
async function append(bytes) {
  try {
    await outbox.append(String(end).padEnd(bytes))
    end++
    return true
  } catch (error) {
    assert.equal(/** @type {{ code: string }} */ (error).code, kind === 'node' ? 'UNKNOWN_OUTCOME' : 'DISK_FULL')
    return false
  }
}
/** Takes the blocks that are too few for a record. */
function fillRest() {
  assert.throws(() => fs.appendFileSync(path.join(disk, 'other'), Buffer.alloc(8 * 2 ** 20)), { code: 'ENOSPC' })
}
while (await append(1_000_000));
fillRest()

let next = 1
/** @param {{ offset: number, value: unknown }} record */
function send({ offset, value }) {
  assert.deepEqual([offset, Number(value)], [next, next])
  next++
}

// A commit for each record.
const reader = outbox.consumer(GROUP, { checkpoint: 'manual' })
while (next <= SMALL_RECORDS) {
  const [record] = await reader.read({ limit: 1 })
  send(record)
  await reader.commit()
  if (next % 100 === 0) fillRest()
}
await reader.close()

await walrus.close()
walrus = await open()
outbox = await walrus.topic('outbox', { codec: 'utf8' })
fillRest()
await outbox.consumer(GROUP, { follow: false }).each(send)
assert.equal(next, end)

// A new group, with dead letters.
fillRest()
next = 0
await outbox.consumer('auditor', { follow: false }).each(send, { deadLetters: 'outbox-failed' })
assert.equal(next, end)
console.log('worked off')

await outbox.trim({ before: end })
while (!(await append(1_000_000))) await setTimeout(20)
for (let count = 0; count < 100; count++) assert(await append(1_000_000))
await outbox.consumer(GROUP, { follow: false }).each(send)
assert.equal(next, end)
await walrus.close()
console.log('trimmed')
