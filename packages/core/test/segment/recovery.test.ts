import { describe, expect, it } from 'vitest'
import {
  type AfterDamage,
  classifyDamage,
  decideRecovery,
  type RecoveryMode,
  type Witness,
} from '#core/segment/recovery.js'

/** The recovery decision table from `docs/internals/format.md`. */
const TABLE: [RecoveryMode, AfterDamage, ReturnType<typeof decideRecovery>][] = [
  ['strict', 'nothing', 'cut'],
  ['strict', 'unacknowledged', 'cut'],
  ['strict', 'acknowledged', 'refuse'],
  ['tail', 'nothing', 'cut'],
  ['tail', 'unacknowledged', 'cut'],
  ['tail', 'acknowledged', 'cut'],
  ['skip', 'nothing', 'cut'],
  ['skip', 'unacknowledged', 'keep-and-skip'],
  ['skip', 'acknowledged', 'keep-and-skip'],
]

const found = (batchCount: number, acknowledgedOffset: number): Witness => ({ batchCount, acknowledgedOffset })

describe('the recovery decision', () => {
  it.each(TABLE)("for mode '%s' and later batches '%s' is '%s'", (mode, behind, action) => {
    expect(decideRecovery(mode, behind)).toBe(action)
  })

  it('treats damage with no later batches as a torn tail', () => {
    expect(classifyDamage(10, found(0, 0), found(0, 0))).toBe('nothing')
    expect(classifyDamage(10)).toBe('nothing')
  })

  it('assumes reordered writes if no later batch proves that the damaged record was acknowledged', () => {
    expect(classifyDamage(10, found(3, 10), found(0, 10))).toBe('unacknowledged')
  })

  it('accepts a later batch in any segment as proof that the damaged record was acknowledged', () => {
    expect(classifyDamage(10, found(1, 11), found(0, 0))).toBe('acknowledged')
    expect(classifyDamage(10, found(0, 0), found(0, 11))).toBe('acknowledged')
    expect(classifyDamage(10, found(2, 4), found(0, 500))).toBe('acknowledged')
  })
})
