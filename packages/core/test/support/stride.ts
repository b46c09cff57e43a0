const isExhaustive = process.env['WALRUS_EXHAUSTIVE'] !== undefined

/**
 * The stride between the failure points that a test tries. It is `usual` in a normal run, and 1 with `WALRUS_EXHAUSTIVE=1`, which `npm run
 * torture -- --exhaustive` sets.
 */
export const strideOf = (usual: number): number => (isExhaustive ? 1 : usual)

/** A random story runs `usual` times in a normal run, and `exhaustive` times with `WALRUS_EXHAUSTIVE=1`. */
export const timesOf = (usual: number, exhaustive: number): number => (isExhaustive ? exhaustive : usual)
