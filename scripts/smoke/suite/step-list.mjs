/** Each has a file in `steps`. */
export const STEPS = [
  'readme',
  'tutorial',
  'command',
  'job-threads',
  'maintenance',
  'maintenance-shared',
  'takeovers',
  'cluster',
]

/** Only catches hangs. */
export const STEP_LIMIT_MS = 600_000
