import { setTimeout as sleep } from 'node:timers/promises'

/** A due time that no test will reach. */
export const FAR_AT = Date.UTC(2126, 0, 1)
export const CENTURY_MS = 100 * 365 * 86_400_000

/** @param {number} length */
export const range = (length) => Array.from({ length }, (_, number) => number)

/** The test's time limit ends a wait in vain. @param {() => boolean | Promise<boolean>} isMet */
export async function until(isMet) {
  while (!(await isMet())) await sleep(20)
}
