import { openSync, readFileSync, readSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { decodePayloads } from '../payloads.js'
import type { StorePlace } from './engine.js'
import type { Expectation } from './source.js'

const READ_BYTES = 1024 * 1024

/** Reads a file of unframed values, and splits it by their expected lengths. */
export async function replayPlainFile(path: string, expectation: Expectation): Promise<void> {
  const file = await open(path)
  const buffer = Buffer.allocUnsafe(READ_BYTES)
  let kept = 0
  for (;;) {
    const { bytesRead } = await file.read(buffer, kept, READ_BYTES - kept)
    const end = kept + bytesRead
    let at = 0
    while (at < end && at + expectation.nextLength <= end) {
      const length = expectation.nextLength
      expectation.take(buffer.subarray(at, at + length))
      at += length
    }
    buffer.copyWithin(0, at, end)
    kept = end - at
    if (bytesRead === 0) break
  }
  await file.close()
  if (kept > 0) throw new Error(`${path} ends in the middle of a record`)
}

/** A word that the producer increments after each write, to wake the follower. It is the store's `shared` value. */
export const newDoorbell = (): Int32Array => new Int32Array(new SharedArrayBuffer(4))

export function ring(doorbell: Int32Array): void {
  Atomics.add(doorbell, 0, 1)
  Atomics.notify(doorbell, 0)
}

/** Tails the first producer's file, and counts the records by their expected lengths. */
export async function followPlainFile(
  { assignment, topic, shared }: StorePlace,
  received: (records: number) => void,
): Promise<void> {
  const doorbell = shared as Int32Array
  const lengths = decodePayloads(readFileSync(assignment.payloads)).map(({ length }) => length)
  const file = openSync(join(assignment.directory, topic), 'r')
  const buffer = Buffer.allocUnsafe(READ_BYTES)
  let count = 0
  let uncountedBytes = 0
  for (;;) {
    const rung = Atomics.load(doorbell, 0)
    const bytes = readSync(file, buffer)
    const before = count
    uncountedBytes += bytes
    while (uncountedBytes >= lengths[count % lengths.length]) uncountedBytes -= lengths[count++ % lengths.length]
    if (count > before) received(count - before)
    if (bytes < READ_BYTES) Atomics.wait(doorbell, 0, rung)
  }
}
