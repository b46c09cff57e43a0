// Decides whether a build is slower than another. The unit is a pair: one new set of processes of each build, measured in turns.
// Rounds within a pair are not independent, because two processes of one build can differ by a third for as long as they live.
//
// A workload gets new pairs until it is cleared, or has PAIRS_MAX. Stopping early can only pass it, so the repeated looks do not add
// to the 1 % chance that a workload at RATIO_MIN fails.

import assert from 'node:assert/strict'

/** A workload fails if the upper bound of its ratio is below this. */
export const RATIO_MIN = 0.97
/** Below this ratio, a workload gets more pairs. A higher limit would spend the time on unchanged workloads. */
const RATIO_CLEARED = 0.95
/** The loss that the gate must find. A workload also gets more pairs until its lower bound is above this. */
const RATIO_RULED_OUT = 0.85
export const PAIRS_MIN = 6
export const PAIRS_MAX = 30

/** The 99 % quantiles of Student's t, in thousandths, from 5 degrees of freedom. The last one is on the safe side for more. */
const T_99 = [
  3365, 3143, 2998, 2896, 2821, 2764, 2718, 2681, 2650, 2624, 2602, 2583, 2567, 2552, 2539, 2528, 2518, 2508, 2500,
  2492, 2485, 2479, 2473, 2467, 2462,
].map((thousandths) => thousandths / 1000)

/** The geometric mean of at least `PAIRS_MIN` ratios, and its one-sided 99 % bounds. @param {number[]} ratios */
export function intervalOf(ratios) {
  const logs = ratios.map(Math.log)
  assert(logs.every(Number.isFinite), 'each build has performed operations')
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

/** Whether the time ran out before the pairs could prove a loss, or rule out a large one. @param {number[]} ratios */
const isUndecided = (ratios) =>
  ratios.length < PAIRS_MIN ||
  (ratios.length < PAIRS_MAX && !isTooSlow(ratios) && intervalOf(ratios).lower <= RATIO_RULED_OUT)

/**
 * A pass needs every workload decided. Where more are undecided than too slow, the machine is so noisy that a failure may be chance too.
 *
 * @param {number[][]} workloads the ratios of each
 */
export const hasVerdict = (workloads) =>
  workloads.filter(isUndecided).length <=
  workloads.filter((ratios) => ratios.length >= PAIRS_MIN && isTooSlow(ratios)).length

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
  for (let hasMeasured = true; hasMeasured;) {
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
