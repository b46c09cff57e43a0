import { inspect } from 'node:util'
import { expect } from 'vitest'
import { hasEnoughSeeds, runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { type Random, randomOf } from '../../../core/test/support/random.js'

export interface Fuzzer<Input> {
  /** The test file's name, for the command that replays a seed. */
  file: string
  make(random: Random): Input
  /** Throws if a property is violated. Otherwise returns the input's outcome. */
  check(input: Input, random: Random): string
  /** The outcomes that must each occur at least once. This keeps a fuzzer from passing if all its inputs fail the first check. */
  outcomes: readonly string[]
}

const SEEDS = 20
const CASES_PER_SEED = 250

export const show = (input: unknown): string =>
  input instanceof Uint8Array ? Buffer.from(input).toString('hex') : inspect(input, { depth: 6, breakLength: 200 })

/** Checks a fixed number of inputs for each seed. */
export async function fuzz<Input>({ file, make, check, outcomes }: Fuzzer<Input>): Promise<void> {
  const { failed, counts } = await runSeeds({ from: 1, seeds: SEEDS, only: `fuzz/${file}` }, (seed, counts) => {
    const random = randomOf(seed)
    for (let count = 0; count < CASES_PER_SEED; count++, counts.actions++) {
      const input = make(random)
      try {
        const outcome = check(input, random)
        counts.faults.set(outcome, (counts.faults.get(outcome) ?? 0) + 1)
      } catch (cause) {
        throw new Error(`the input was ${show(input)}`, { cause })
      }
    }
  })
  expect(failed).toEqual([])
  if (hasEnoughSeeds(counts, SEEDS)) expect([...counts.faults.keys()].sort()).toEqual([...outcomes].sort())
}
