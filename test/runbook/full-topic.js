// Fills a disk of 200 MB with a topic, and frees it in one of the manual's ways. Run it in a mount namespace of its own.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import path from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { Cluster, Walrus } from 'walrus-log'

const [disk, kind, remedy] = process.argv.slice(2)
const COMMAND = fileURLToPath(new URL('../../dist/command/main.js', import.meta.url))
const RECORD_BYTES = 1_000_000
const HOUR_MS = 3_600_000

execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=200m', 'tmpfs', disk])
const dataDir = path.join(disk, 'data')
// A node tries an append on a full disk until its timeout.
const open = () =>
  kind === 'node'
    ? Cluster.join({ dataDir, raftPort: 0, clientPort: 0, timeoutMs: 5000 })
    : Walrus.open(dataDir, { shared: kind === 'shared' })

let walrus = await open()
let topic = await walrus.topic('events', {
  codec: 'utf8',
  ...(remedy === 'size' && { retention: { bytes: 100e6 } }),
  ...(remedy === 'age' && { retention: { ms: 3000 } }),
  // Earlier releases wrote segments of 512 MiB, whatever the disk.
  ...(remedy.endsWith('of one segment') && { segmentBytes: 500 * 2 ** 20 }),
})
/** What was acknowledged, by offset. @type {Map<number, string>} */
const acknowledged = new Map()
let count = 0

/** Resolves to false if the disk is full. */
async function append() {
  const name = String(count++)
  try {
    const { offset } = await topic.append(name.padEnd(RECORD_BYTES))
    assert(!acknowledged.has(offset), `offset ${offset} was used twice`)
    acknowledged.set(offset, name)
    return true
  } catch (error) {
    const { code } = /** @type {{ code: string }} */ (error)
    if (kind === 'node' ? !['UNKNOWN_OUTCOME', 'UNAVAILABLE'].includes(code) : code !== 'DISK_FULL') throw error
    return false
  }
}

/** Takes the last free byte. */
function fillRest() {
  assert.throws(() => fs.appendFileSync(path.join(disk, 'other'), Buffer.alloc(8 * 2 ** 20)), { code: 'ENOSPC' })
}

/** @param {() => void} [whileClosed] */
async function restart(whileClosed) {
  await walrus.close()
  fillRest()
  whileClosed?.()
  walrus = await open()
  topic = await walrus.topic('events')
}

/** The topic's records, by offset. A retention that is still at work may overtake the read, which then starts again. */
async function readKept() {
  for (let overtaken = 0; ; overtaken++) {
    const kept = new Map()
    try {
      for await (const batch of topic.read())
        for (const { offset, value } of batch) kept.set(offset, String(value).trim())
      return kept
    } catch (error) {
      if (/** @type {{ code: string }} */ (error).code !== 'OFFSET_OUT_OF_RANGE' || overtaken === 100) throw error
    }
  }
}

/** Checks that the topic has every acknowledged record from its first offset on, and returns their number. */
async function countKept() {
  const kept = await readKept()
  const first = Math.min(...kept.keys())
  for (const [offset, name] of acknowledged) if (offset >= first) assert.equal(kept.get(offset), name)
  assert.equal(new Set(kept.values()).size, kept.size)
  return kept.size
}

if (remedy === 'size') {
  while (count < 300) assert(await append())
  assert((await countKept()) >= 99)
} else {
  // Retention may make room before an append is refused.
  while (count < 250 && (await append()));
  if (remedy !== 'age') fillRest()
}

if (remedy.startsWith('trim')) {
  // A reader that waits at the end has the last segment open.
  const reader = topic.read({ follow: true })[Symbol.asyncIterator]()
  const readOffsets = async () => [...((await reader.next()).value ?? [])].map(({ offset }) => offset)
  while (!(await readOffsets()).includes(acknowledged.size - 1));
  fillRest()
  await topic.trim({ before: remedy === 'trim half' ? 100 : 'end' })
  while (!(await append())) await setTimeout(20)
  assert.deepEqual(await readOffsets(), [acknowledged.size - 1])
  await reader.return?.()
} else if (remedy.startsWith('command')) {
  const place = kind === 'node' ? ['--namespace', 'node-1'] : []
  await restart(() =>
    execFileSync(process.execPath, [COMMAND, 'trim', 'events', '--before', 'end', '--dir', dataDir, ...place]),
  )
  if (kind === 'node') await topic.trim({ before: acknowledged.size })
} else if (remedy.includes('later')) {
  if (remedy.includes('restart')) await restart()
  await topic.alter({ retention: remedy.startsWith('size') ? { bytes: 50e6 } : { ms: 1000 } })
}

while (!(await append())) await setTimeout(20)
// Retention by age may still be at work.
for (let more = 0; more < 80; more++) while (!(await append())) await setTimeout(20)
await topic.alter({ retention: { ms: HOUR_MS } })
assert(await append())
const kept = await countKept()
assert(kept >= (remedy.startsWith('age') ? 1 : remedy.startsWith('size') ? 49 : 82), `${kept} records are left`)
await walrus.close()
walrus = await open()
topic = await walrus.topic('events')
assert(await append())
await countKept()
await walrus.close()
console.log('accepts appends')
