import { describe, expect, it } from 'vitest'
import { decodeGaps, encodeGaps, type SegmentGap } from '#core/format/gaps-file.js'
import { GAPS_CHECK_AT, GAPS_ENTRY_COUNT_AT, GAPS_RESERVED_AT, GAPS_VERSION_AT } from '#core/format/layout.js'
import { OFFSET_MAX } from '#core/limits.js'
import { withRightCheck } from '../support/checked.js'
import { refusal } from '../support/partition.js'

const gap = (offsetFrom: number, offsetTo: number, positionFrom: number, positionTo: number): SegmentGap => ({
  offsetFrom,
  offsetTo,
  positionFrom,
  positionTo,
})

const sample = { segmentId: 7, baseOffset: 100, gaps: [gap(100, 100, 0, 64), gap(103, 105, 200, 320)] }
const bytes = encodeGaps(sample)
const decode = (source: Uint8Array) => decodeGaps(source, 'some.gaps')

describe('gaps files', () => {
  it('round-trip', () => {
    expect(decode(bytes)).toEqual(sample)
  })

  it('are refused after any flipped bit or truncation', () => {
    const damaged = Buffer.from(bytes)
    for (let bit = 0; bit < damaged.length * 8; bit++) {
      damaged[bit >>> 3] ^= 1 << (bit & 7)
      expect(refusal('SEGMENT_CORRUPT', () => decode(damaged)).file, `bit ${bit}`).toBe('some.gaps')
      damaged[bit >>> 3] ^= 1 << (bit & 7)
    }
    for (let length = 0; length < bytes.length; length++) {
      refusal('SEGMENT_CORRUPT', () => decode(bytes.subarray(0, length)))
    }
  })

  it('with an unknown version or unknown fields are refused with FORMAT_VERSION', () => {
    for (const at of [GAPS_VERSION_AT, GAPS_RESERVED_AT, GAPS_RESERVED_AT + 3]) {
      refusal('FORMAT_VERSION', () => decode(withRightCheck(bytes, GAPS_CHECK_AT, (copy) => copy.writeUInt8(2, at))))
    }
  })

  it('with a valid checksum are refused if the magic number or entry count is wrong', () => {
    for (const [at, value] of [
      [0, 0],
      [GAPS_ENTRY_COUNT_AT, 1],
      [GAPS_ENTRY_COUNT_AT, 3],
    ]) {
      refusal('SEGMENT_CORRUPT', () =>
        decode(withRightCheck(bytes, GAPS_CHECK_AT, (copy) => copy.writeUInt8(value, at))),
      )
    }
  })

  it('with a valid checksum are refused if their ranges are impossible', () => {
    const cases: Record<string, SegmentGap[]> = {
      'offsets before the segment': [gap(99, 101, 64, 128)],
      'offsets that overlap': [gap(100, 103, 64, 128), gap(102, 104, 128, 256)],
      'decreasing offsets': [gap(105, 103, 64, 128)],
      'positions that overlap': [gap(100, 101, 64, 128), gap(101, 102, 120, 256)],
      'decreasing positions': [gap(100, 101, 128, 64)],
      nothing: [gap(100, 100, 64, 64)],
      'offsets beyond 2^53 - 1': [gap(100, OFFSET_MAX + 1, 64, 128)],
      'positions beyond 2^53 - 1': [gap(100, 101, 64, OFFSET_MAX + 1)],
    }
    for (const [name, gaps] of Object.entries(cases)) {
      expect(() => decode(encodeGaps({ ...sample, gaps })), name).toThrow(/SEGMENT_CORRUPT/)
    }
  })
})
