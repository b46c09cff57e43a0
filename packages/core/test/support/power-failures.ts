import { randomOf } from './random.js'
import type { SimulatedDisk } from './simulated-disk.js'

/** The number of outcomes to try: enough to hit one in which a directory change survives while an earlier one is lost. */
const OUTCOMES = 24

/**
 * Runs `action`, and checks each disk state that a power failure during or after it could leave. The power fails just before each sync,
 * when the most data is at risk. `isDone` is set if the action had already returned.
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
