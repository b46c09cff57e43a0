import { randomOf } from './random.js'
import type { SimulatedDisk } from './simulated-disk.js'

/** Enough to find an outcome that needs one directory change to survive and an earlier one to be lost. */
const OUTCOMES = 24

/**
 * Runs `action`, and checks the disks that a power failure could leave during it and after it. The power fails just before each sync,
 * when the most is at stake. `isDone` is set if the action had returned.
 */
export function checkPowerFailures(
  disk: SimulatedDisk,
  action: () => unknown,
  check: (after: SimulatedDisk, isDone: boolean) => void,
): void {
  const moments: SimulatedDisk[] = []
  disk.trace = (line) => {
    if (/^\d+ sync/.test(line)) moments.push(disk.clone())
  }
  action()
  disk.trace = undefined
  const random = randomOf(1)
  for (const moment of [...moments, disk]) {
    for (let outcome = 0; outcome < OUTCOMES; outcome++) {
      const after = moment.clone()
      after.losePower(random)
      check(after, moment === disk)
    }
  }
}
