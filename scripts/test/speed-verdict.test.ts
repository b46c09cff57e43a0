// The rule of bench:release, on simulated measurements.

import { expect, it } from 'vitest'
import { randomOf } from '../../packages/core/test/support/random.js'
import {
  hasVerdict,
  intervalOf,
  isTooSlow,
  measureRatios,
  needsPair,
  PAIRS_MAX,
  PAIRS_MIN,
} from '../bench/speed-verdict.mjs'

const NAMES = Array.from({ length: 8 }, (_, at) => `${at}`)
const WORKLOADS = new Map(['a', 'b', 'c', 'd'].map((place) => [place, NAMES]))
const LIMIT_MS = 24 * 60_000
/** As measured on two cores, where a pair in each place takes two minutes in all. */
const [START_MS, WORKLOAD_MS] = [2000, 3500]
const RUNS = 500

/** One run, in which a pair's ratio is log-normal around the true one. Returns the failed workloads, or undefined without a verdict. */
async function simulate(seed: number, trueRatio: (place: string, name: string) => number, deviation: number) {
  const random = randomOf(seed)
  const normal = () => Math.sqrt(-2 * Math.log(1 - random())) * Math.cos(2 * Math.PI * random())
  let elapsedMs = 0
  const measurePair = async (place: string, names: string[]) => {
    elapsedMs += START_MS + WORKLOAD_MS * names.length
    return new Map(names.map((name) => [name, trueRatio(place, name) * Math.exp(deviation * normal())]))
  }
  const rows = await measureRatios(WORKLOADS, measurePair, { leftMs: () => LIMIT_MS - elapsedMs })
  expect(elapsedMs).toBeLessThanOrEqual(LIMIT_MS)
  const slow = rows.filter(({ ratios }) => isTooSlow(ratios)).map(({ place, name }) => `${place}/${name}`)
  return hasVerdict(rows.map(({ ratios }) => ratios)) ? slow : undefined
}

const oneSlowed = (place: string, name: string) => (place === 'c' && name === '3' ? 0.85 : 1)

async function failuresOf(trueRatio: (place: string, name: string) => number, deviation: number) {
  const runs = []
  for (let seed = 1; seed <= RUNS; seed++) runs.push(await simulate(seed, trueRatio, deviation))
  return runs
}

it("computes the bounds of the geometric mean from Student's t", () => {
  const { ratio, lower, upper } = intervalOf([0.1, 0.1, 0.1, -0.1, -0.1, -0.1].map(Math.exp))
  // The standard error is 0.1 / sqrt(5).
  expect([ratio, lower, upper].map((value) => value.toFixed(4))).toEqual(['1.0000', '0.8603', '1.1624'])
})

it('measures a workload further if it seems slow, or if its pairs are too scattered to rule out a large loss', () => {
  const same = (ratio: number, pairs: number) => Array.from({ length: pairs }, () => ratio)
  expect(needsPair(same(2, PAIRS_MIN - 1))).toBe(true)
  expect(needsPair(same(0.96, PAIRS_MIN))).toBe(false)
  expect(needsPair(same(0.94, PAIRS_MIN))).toBe(true)
  expect(needsPair([...same(0.8, 3), ...same(1.25, 3)])).toBe(true)
  expect(needsPair(same(0.5, PAIRS_MAX))).toBe(false)
})

it.each([0.05, 0.1])('passes 99 % of unchanged builds, with a standard deviation of %d', async (deviation) => {
  const runs = await failuresOf(() => 1, deviation)
  expect(runs.filter((slow) => slow?.length === 0).length).toBeGreaterThanOrEqual(0.99 * RUNS)
})

it.each([0.05, 0.1])(
  'finds 98 % of the losses of 15 % in one workload, with a standard deviation of %d',
  async (deviation) => {
    const runs = await failuresOf(oneSlowed, deviation)
    expect(runs.filter((slow) => slow?.includes('c/3')).length).toBeGreaterThanOrEqual(0.98 * RUNS)
  },
)

it('gives no verdict rather than a wrong one on a noisy machine', async () => {
  const [unchanged, slowed] = [await failuresOf(() => 1, 0.2), await failuresOf(oneSlowed, 0.2)]
  expect(unchanged).toContain(undefined)
  expect(unchanged.filter((slow) => slow?.length).length).toBeLessThanOrEqual(0.03 * RUNS)
  expect(slowed.filter((slow) => slow?.length === 0).length).toBeLessThanOrEqual(0.05 * RUNS)
})

it('fails within its time limit if every workload has lost 15 %', async () => {
  expect((await failuresOf(() => 0.85, 0.1)).filter((slow) => !slow?.length)).toEqual([])
})

it('refuses a rate of zero, whose bounds would compare as neither slow nor undecided', () => {
  expect(() => isTooSlow([0.5, 0.5, 0.5, 0.5, 0.5, 0])).toThrow('each build has performed operations')
})

it('leaves out the workloads that the other build lacks', async () => {
  const measurePair = async (place: string) => new Map(place === 'b' ? [['1', 1]] : [])
  const rows = await measureRatios(WORKLOADS, measurePair, { leftMs: () => LIMIT_MS })
  expect(rows).toEqual([{ place: 'b', name: '1', ratios: [1, 1, 1, 1, 1, 1] }])
})

it('keeps the workloads that got no pair in time, so that they cannot pass unmeasured', async () => {
  const rows = await measureRatios(WORKLOADS, async () => new Map(), { leftMs: () => 0 })
  expect(rows.map(({ ratios }) => ratios.length)).toEqual([...WORKLOADS.values()].flat().map(() => 0))
})
