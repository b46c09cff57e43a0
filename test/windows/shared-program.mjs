// Starts the owner of a shared log, joins it, and kills it. Fails if anything fails.
import assert from 'node:assert/strict'
import { fork } from 'node:child_process'
import { subscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import fs from 'node:fs'
import { setTimeout } from 'node:timers/promises'
import { Walrus } from 'walrus-log'
import { countTrimmed, maintain } from './maintenance.mjs'

const dir = process.argv[2]
/** This thread's latest direct connection. @type {import('node:net').Socket | undefined} */
let direct
subscribe('net.client.socket', (/** @type {any} */ { socket }) => {
  direct = socket
})
const owner = fork(new URL('../../packages/cluster/test/shared/sharer.js', import.meta.url), [dir, '{}'])
await once(owner, 'message')
const log = await Walrus.open(dir, { shared: true, onEvent: (event) => assert.ok(!('error' in event), event.type) })
await maintain(log)
await assert.rejects(Walrus.open(dir), { code: 'LOCKED', pid: owner.pid })

const numbers = await log.topic('numbers', { codec: 'json' })
const counter = (
  await log.entities(new URL('./counter.actor.mjs', import.meta.url), { topic: 'c', partitions: 1 })
).get('a')
const queue = await log.queue('jobs')
const worker = queue.work((round) => round)
/** @type {Promise<unknown>[]} */
const appends = []
for (const round of [1, 2]) {
  for (let n = 0; n < 50; n++) appends.push(numbers.append(appends.length))
  if (round === 2) owner.kill('SIGKILL')
  assert.equal(await counter.ask.add(), round)
  assert.equal(await queue.result((await queue.add(round)).id), round)
  await Promise.all(appends)
  // The handshake has only one byte from the owner.
  while (direct === undefined || direct.destroyed || direct.bytesRead <= 1) await setTimeout(20)
}
const stored = []
for await (const batch of numbers.read()) for (const { value } of batch) stored.push(value)
assert.deepEqual(stored, [...appends.keys()])
assert.equal(await countTrimmed(log), 50)
await worker.close()
await log.deleteTopic('numbers')
await log.close()
assert.deepEqual(fs.readdirSync(`${log.directory}/.shared`).sort(), ['mark', 'owner', 'socket', 'unmirrored'])
