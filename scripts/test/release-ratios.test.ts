import { describe, expect, it } from 'vitest'
import { Ratios } from '../bench/release-ratios.mjs'

describe('bench:release', () => {
  it('compares rates from the same round, and skips a release that lacks the workload', () => {
    const ratios = new Ratios().add([[10, 40, 90], [], [10, 20, 100]])
    expect(ratios.cells).toEqual(['-', '1.00 (0.90..2.00)'])
    expect(ratios.isSlow).toBe(false)
  })

  it("reports a workload as too slow if its rate is below 90 percent of any release's rate", () => {
    expect(new Ratios().add([[89], [100], [50]]).isSlow).toBe(true)
    expect(new Ratios().add([[90], [100], [50]]).isSlow).toBe(false)
  })

  it('takes the median over the rounds of all process sets', () => {
    const ratios = new Ratios().add([[60], [100]]).add([[100], [100]])
    expect(ratios.add([[85], [100]]).cells).toEqual(['0.85 (0.60..1.00)'])
    expect(ratios.isSlow).toBe(true)
  })
})
