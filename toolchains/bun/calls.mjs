// Moves a buffer, shares memory and cancels a call, all through a pool.

import assert from 'node:assert/strict'
import { ActorSystem, defineRouter, transfer } from 'walrus-log'

const system = await ActorSystem.start()
const of = new URL('./calls.actor.mjs', import.meta.url)
const pool = system.spawn(defineRouter({ by: 'idle' }), { args: { pool: { of, size: 2 } } })
const timeoutMs = 600_000
const patient = pool.ask.with({ timeoutMs })

function beginComputing() {
  const begun = new Int32Array(new SharedArrayBuffer(4))
  const controller = new AbortController()
  const answer = pool.ask.with({ timeoutMs, signal: controller.signal, cancel: true }).compute(transfer(begun))
  const rejected = assert.rejects(answer, { name: 'AbortError' })
  return { begun, rejected, controller }
}

const hasBegun = ({ begun }) => Atomics.load(begun, 0) === 1

// One thread computes, so the other gets these calls.
const first = beginComputing()
let bytes = Buffer.alloc(2 ** 16)
for (let count = 1; count <= 50 || !hasBegun(first); count++) {
  const sent = bytes
  bytes = await patient.increment(transfer(sent))
  assert.deepEqual([sent.length, Buffer.isBuffer(bytes), bytes.length, bytes[0]], [0, true, 2 ** 16, count % 256])
}

// This needs both threads, so the cancellation must have freed the first.
first.controller.abort()
await first.rejected
const second = beginComputing()
do await patient.increment(bytes)
while (!hasBegun(second))
second.controller.abort()
await second.rejected

await system.close()
console.log('done')
