import { expect, test } from 'vitest'
import { RunningClock } from '#core/running-clock.js'
import { VirtualClock } from './support/virtual-clock.js'

function withTimer(ms: number) {
  const real = new VirtualClock()
  const clock = new RunningClock(real)
  const firedAtMs: number[] = []
  const timer = clock.after(ms, () => firedAtMs.push(real.nowMs()))
  const suspend = (pauseMs: number): void => real.moveTo(real.nowMs() + pauseMs)
  return { real, clock, timer, firedAtMs, suspend }
}

test('a timer fires on time while its thread runs, and leaves nothing behind', () => {
  const { real, clock, firedAtMs } = withTimer(5200)
  real.advance(60_000)
  expect([firedAtMs, clock.nowMs(), real.pending]).toEqual([[5200], 60_000, 0])
})

test('a pause counts as one second', () => {
  const { real, firedAtMs, suspend } = withTimer(5000)
  real.advance(2000)
  suspend(60_000)
  real.advance(10_000)
  expect(firedAtMs).toEqual([64_000])
})

test('a timer fires even if its thread is always late', () => {
  const { real, firedAtMs, suspend } = withTimer(5000)
  for (let turn = 0; turn < 10; turn++) {
    suspend(60_000)
    real.advance(0)
  }
  expect(firedAtMs).toEqual([300_000])
})

test('a timer that a pause has postponed can be cancelled, also twice', () => {
  const { real, clock, timer, firedAtMs, suspend } = withTimer(5000)
  suspend(60_000)
  real.advance(0)
  timer.cancel()
  timer.cancel()
  clock.after(5000, () => firedAtMs.push(real.nowMs()))
  real.advance(10_000)
  expect([firedAtMs, real.pending]).toEqual([[65_000], 0])
})
