import { describe, expect, it } from 'vitest'
import { decodePartitionState, encodePartitionState, STATE_NONE, updateState } from '#core/format/partition-state.js'
import { OFFSET_MAX } from '#core/limits.js'

describe('a state slot with a valid checksum', () => {
  it.each([
    ['first offset', OFFSET_MAX + 1, 2],
    ['sequence number', 9, OFFSET_MAX + 1],
  ])('is ignored if its %s is out of range', (_, offsetFirst, sequence) => {
    const bytes = encodePartitionState({ ...STATE_NONE, offsetFirst: 5 })
    const placed = decodePartitionState(bytes, 'f')
    const { slot, firstAt } = updateState({ ...placed, sequence }, { ...STATE_NONE, offsetFirst })
    bytes.set(slot, firstAt)
    expect(decodePartitionState(bytes, 'f')).toEqual(placed)
  })

  it('makes the file corrupt if its sequence number is 0, which no update writes', () => {
    const bytes = encodePartitionState(STATE_NONE)
    const { slotBefore, firstAt } = updateState({ ...decodePartitionState(bytes, 'f'), sequence: 1 }, STATE_NONE)
    bytes.set(slotBefore, firstAt)
    expect(() => decodePartitionState(bytes, 'f')).toThrow(expect.objectContaining({ code: 'SEGMENT_CORRUPT' }))
  })
})
