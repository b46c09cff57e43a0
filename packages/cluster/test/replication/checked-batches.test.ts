import { batchSequenceFirst, encodeBatch, freeOwnBytes, NAMED_PRODUCER_ID_MIN, stampBatch } from '@walrus-log/core'
import { describe, expect, it } from 'vitest'
import { type PlacedBatches, placeReplicated, placeSubmitted } from '#cluster/replication/checked-batches.js'

function batchOf(sequenceFirst: number): Uint8Array {
  const origin = { producerId: NAMED_PRODUCER_ID_MIN, producerEpoch: 0, sequenceFirst, timestampMs: 1 }
  const { region, length } = encodeBatch([{ value: new Uint8Array(40) }], origin)
  stampBatch(region, 0, { baseOffset: 0, acknowledgedOffset: 0, leaseEpoch: 0, segmentId: 0 })
  return region.view(0, length)
}

const BATCH_BYTES = batchOf(0).length

/** Views of three batches with the sequences 0 to 2, which lie side by side from `at` on in a new buffer. */
function inOneBuffer(at: number, bufferBytes = 16 * 1024): Uint8Array[] {
  const buffer = new Uint8Array(bufferBytes)
  return [0, 1, 2].map((sequence) => {
    const from = at + sequence * BATCH_BYTES
    buffer.set(batchOf(sequence), from)
    return buffer.subarray(from, from + BATCH_BYTES)
  })
}

const sequenceAt = (place: PlacedBatches | undefined): number => batchSequenceFirst(place!.region, place!.from)

describe.each([
  ['a follower', (bytes: Uint8Array) => placeReplicated(bytes, 0)],
  ['a leader', (bytes: Uint8Array) => placeSubmitted(bytes, 1)],
])('the batches that %s receives', (_role, place) => {
  it('share a region if they share a small buffer', () => {
    const places = inOneBuffer(16).map(place)
    expect(places.map(sequenceAt)).toEqual([0, 1, 2])
    expect(new Set(places.map((one) => one!.region)).size).toBe(1)
  })

  it('do not keep a large buffer in memory', () => {
    const places = inOneBuffer(16, 1024 * 1024).map(place)
    expect(places.map(sequenceAt)).toEqual([0, 1, 2])
    expect(places.map((one) => one!.region.byteLength)).toEqual(Array(3).fill(BATCH_BYTES))
  })

  it('are found if they are unaligned, or if the last buffer was freed', () => {
    expect(inOneBuffer(3).map(place).map(sequenceAt)).toEqual([0, 1, 2])
    const [first] = inOneBuffer(0)
    place(first)
    freeOwnBytes(new Uint8Array(first.buffer))
    expect([first.length, sequenceAt(place(inOneBuffer(0)[1]))]).toEqual([0, 1])
  })

  it('are refused if they are cut short, even if the rest follows in their buffer', () => {
    const [, second] = inOneBuffer(16)
    for (let length = 1; length < BATCH_BYTES; length++) expect(place(second.subarray(0, length))).toBeUndefined()
  })

  it('are refused if they are damaged, and their neighbours are not', () => {
    const batches = inOneBuffer(16)
    batches[1][BATCH_BYTES - 1] ^= 1
    expect(batches.map((bytes) => place(bytes) !== undefined)).toEqual([true, false, true])
  })
})
