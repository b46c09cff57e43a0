const isExhaustive = process.env['WALRUS_EXHAUSTIVE'] !== undefined

/**
 * The stride between the failure points that a test tries. A normal run tries a fixed one in every `usual`. A run with
 * `WALRUS_EXHAUSTIVE=1`, such as `npm run torture -- --exhaustive`, tries them all.
 */
export const strideOf = (usual: number): number => (isExhaustive ? 1 : usual)

/** A random story runs `usual` times in a normal run, and `exhaustive` times with `WALRUS_EXHAUSTIVE=1`. */
export const timesOf = (usual: number, exhaustive: number): number => (isExhaustive ? exhaustive : usual)
