import { describe, expect, it } from 'vitest'
import { Ratios } from '../bench/release-ratios.mjs'

describe('the verdict of bench:release', () => {
  it('divides the rates of the same round, and leaves out a release that lacks the workload', () => {
    const ratios = new Ratios().add([[10, 40, 90], [], [10, 20, 100]])
    expect(ratios.cells).toEqual(['-', '1.00 (0.90..2.00)'])
    expect(ratios.isSlow).toBe(false)
  })

  it('is too slow below 0.9 of any release, however it compares with the last one', () => {
    expect(new Ratios().add([[89], [100], [50]]).isSlow).toBe(true)
    expect(new Ratios().add([[90], [100], [50]]).isSlow).toBe(false)
  })

  it('takes the median of the rounds of all sets of processes', () => {
    const ratios = new Ratios().add([[60], [100]]).add([[100], [100]])
    expect(ratios.add([[85], [100]]).cells).toEqual(['0.85 (0.60..1.00)'])
    expect(ratios.isSlow).toBe(true)
  })
})
