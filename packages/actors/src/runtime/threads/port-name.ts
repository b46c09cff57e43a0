// Apart from offered-ports.ts, so that importing the package does not load `node:crypto`, which takes a twelfth of that time.

import { randomInt } from 'node:crypto'

/** The upper bound for port names. It leaves headroom, so that adding to a name still gives a safe integer. */
const NAMES_MAX = 2 ** 47

/** Generates a process-wide name under which to receive ports. */
export const newPortName = (): number => randomInt(1, NAMES_MAX)
