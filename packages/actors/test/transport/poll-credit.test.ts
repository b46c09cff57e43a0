import { expect, test } from 'vitest'
import { PollCredit } from '#actors/system/threads/poll-credit.js'

/** The number of polling steps between two turns of the event loop. */
const STEPS = 1500

/** Polls without finding work until the credit runs out. Returns the number of steps. */
function pollWithoutWork(credit: PollCredit): number {
  for (let steps = STEPS; ; steps += STEPS) if (!credit.mayContinue(STEPS)) return steps
}

/** Sleeps for `sleepMs` and then works for `workMs`, from `atMs` on. Returns whether the thread polls after that. */
function cycle(credit: PollCredit, atMs: number, sleepMs: number, workMs: number): boolean {
  credit.sleeps(atMs)
  credit.wakes(atMs + sleepMs)
  return credit.mayPoll(atMs + sleepMs + workMs)
}

test('a thread that is woken only occasionally never polls', () => {
  const credit = new PollCredit()
  for (let atMs = 0; atMs < 1000; atMs += 2) expect(cycle(credit, atMs, 1.9, 0.1)).toBe(false)
})

test('a thread woken soon after it went to sleep keeps polling until it finds no more work', () => {
  const credit = new PollCredit()
  expect(credit.mayPoll(0)).toBe(false)
  expect(cycle(credit, 0, 0.05, 0.01)).toBe(true)
  credit.found(STEPS, 1)
  expect(credit.mayPoll(1.1)).toBe(true)
  expect(pollWithoutWork(credit)).toBeLessThan(50_000)
  expect(credit.mayPoll(2)).toBe(false)
  expect(cycle(credit, 2, 5, 0.1)).toBe(false)
  expect(cycle(credit, 8, 0.05, 0.1)).toBe(true)
})

test('unsuccessful polling adds little to the cost of the useful work, no matter how often the thread is woken', () => {
  const credit = new PollCredit()
  let steps = 0
  let atMs = 0
  for (; atMs < 10_000; atMs += 0.25) if (cycle(credit, atMs, 0.24, 0.01)) steps += pollWithoutWork(credit)
  // Assumes about 75,000 steps per millisecond.
  expect(steps / 75_000).toBeLessThan(0.25 * atMs)
})
