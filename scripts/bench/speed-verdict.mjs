// Decides whether a build is slower than another. The unit is a pair: one new set of processes of each build, measured in turns.
// Rounds within a pair are not independent, because two processes of one build can differ by a third for as long as they live.
//
// A workload gets new pairs until it is cleared, or has PAIRS_MAX. Stopping early can only pass it, so the repeated looks do not add
// to the 1 % chance that a workload at RATIO_MIN fails.

/** A workload fails if the upper bound of its ratio is below this. */
export const RATIO_MIN = 0.97
/** A workload is cleared early if its ratio is at least this, and its lower bound rules out `RATIO_RULED_OUT`. */
const RATIO_CLEARED = 0.95
const RATIO_RULED_OUT = 0.85
export const PAIRS_MIN = 6
export const PAIRS_MAX = 30

/** The 99 % quantiles of Student's t, from 5 degrees of freedom. The last one is on the safe side for more. */
const T_99 = [
  3.365, 3.143, 2.998, 2.896, 2.821, 2.764, 2.718, 2.681, 2.65, 2.624, 2.602, 2.583, 2.567, 2.552, 2.539, 2.528, 2.518,
  2.508, 2.5, 2.492, 2.485, 2.479, 2.473, 2.467, 2.462,
]

/** The geometric mean of at least `PAIRS_MIN` ratios, and its one-sided 99 % bounds. @param {number[]} ratios */
export function intervalOf(ratios) {
  const logs = ratios.map(Math.log)
  const mean = logs.reduce((sum, log) => sum + log) / logs.length
  const variance = logs.reduce((sum, log) => sum + (log - mean) ** 2, 0) / (logs.length - 1)
  const margin = T_99[Math.min(logs.length - PAIRS_MIN, T_99.length - 1)] * Math.sqrt(variance / logs.length)
  return { ratio: Math.exp(mean), lower: Math.exp(mean - margin), upper: Math.exp(mean + margin) }
}

/** @param {number[]} ratios of one workload, one for each pair */
export function needsPair(ratios) {
  if (ratios.length < PAIRS_MIN) return true
  const { ratio, lower } = intervalOf(ratios)
  return ratios.length < PAIRS_MAX && (ratio < RATIO_CLEARED || lower <= RATIO_RULED_OUT)
}

/** @param {number[]} ratios of one workload, once it gets no more pairs */
export const isTooSlow = (ratios) => intervalOf(ratios).upper < RATIO_MIN

/** A pair may take this many times as long as the last one in its place. */
const PAIR_TIME_FACTOR = 1.5

/**
 * Measures one pair in each place in turn, so that a noisy minute affects few pairs of any workload. Once the time is up, the workloads
 * keep the pairs that they have, which may be fewer than `PAIRS_MIN`.
 *
 * @template {string} Place
 * @param {Map<Place, string[]>} workloads
 * @param {(place: Place, names: string[]) => Promise<Map<string, number>>} measurePair omits the workloads that the other build lacks
 * @param {{ leftMs: () => number, needs?: (ratios: number[]) => boolean }} options
 * @returns {Promise<{ place: Place, name: string, ratios: number[] }[]>}
 */
export async function measureRatios(workloads, measurePair, { leftMs, needs = needsPair }) {
  let rows = [...workloads].flatMap(([place, names]) =>
    names.map((name) => ({ place, name, ratios: /** @type {number[]} */ ([]) })),
  )
  /** @type {Map<Place, number>} */
  const lastPairMs = new Map()
  for (let hasMeasured = true; hasMeasured; ) {
    hasMeasured = false
    for (const place of workloads.keys()) {
      const open = rows.filter((row) => row.place === place && needs(row.ratios))
      const leftBeforeMs = leftMs()
      if (open.length === 0 || leftBeforeMs <= PAIR_TIME_FACTOR * (lastPairMs.get(place) ?? 0)) continue
      const measured = await measurePair(
        place,
        open.map(({ name }) => name),
      )
      lastPairMs.set(place, leftBeforeMs - leftMs())
      for (const { name, ratios } of open) if (measured.has(name)) ratios.push(Number(measured.get(name)))
      rows = rows.filter((row) => row.place !== place || row.ratios.length > 0)
      hasMeasured = true
    }
  }
  return rows
}
