import { expect } from 'vitest'

/** True under `npm run bench resources`, which runs the test files that import this module. */
export const IS_MEASURING = process.env['WALRUS_TEST_TIER'] === 'resources'

/**
 * Checks a bound on the process's memory or processor time. Such figures depend on the garbage collector and the machine's load, so only
 * `npm run bench resources` prints and checks them.
 */
export function measured(what: string, figure: number, max: number): void {
  if (!IS_MEASURING) return
  console.log(`${what}: ${Math.round(figure)} (at most ${max})`)
  expect(figure, what).toBeLessThan(max)
}
