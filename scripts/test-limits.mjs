// The time limits of all tests. They only catch hangs: on a shared machine, a test's duration means nothing.

const MINUTE_MS = 60_000
/** For a test, a hook or one seed. It must be at least five times what the slowest of them takes. */
export const USUAL_LIMIT_MS = 15 * MINUTE_MS
/** `WALRUS_EXHAUSTIVE` lets a test try every fault point instead of a sample. */
const EXHAUSTIVE_FACTOR = 40
/** Each of these variables sets a number of seeds or rounds, and each seed or round adds `ROUND_MS`. */
const ROUNDS = ['WALRUS_TORTURE_SEEDS', 'WALRUS_KILLS', 'WALRUS_DAMAGED_VARIANTS', 'WALRUS_MODEL_RUNS']
const ROUND_MS = 2 * MINUTE_MS
/** A timer fires at once if its delay exceeds 24.8 days. This leaves room for the watchdog's margin. */
const LIMIT_MS_MAX = 24 * 24 * 60 * MINUTE_MS

/** The limit of each test in a run with these variables. @param {NodeJS.ProcessEnv} env */
export function testLimitMs(env) {
  const rounds = ROUNDS.reduce((sum, name) => sum + Number(env[name] ?? 0), 0)
  const baseMs = USUAL_LIMIT_MS * (env['WALRUS_EXHAUSTIVE'] === undefined ? 1 : EXHAUSTIVE_FACTOR)
  return Math.min(baseMs + rounds * ROUND_MS + Number(env['WALRUS_TORTURE_MS'] ?? 0), LIMIT_MS_MAX)
}
