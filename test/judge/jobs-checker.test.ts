import { expect, test } from 'vitest'
import { JOB_FORGERIES, unnoticedInJobs } from './forgeries.js'
import { CONCURRENCY, type JobCall, type JobHistory } from './history.js'
import { checkJobs } from './jobs-checker.js'

const SECOND_US = 1_000_000

/** The history of a correct queue. Each job is added twice, and the last of four is cancelled. The others run for 3 s. */
function cleanHistory(): JobHistory {
  const history: JobHistory = { jobCalls: [], runs: [], finalJobs: {}, disturbances: [] }
  for (let job = 0, id = 0; job < 24; job++) {
    const [key, callUs] = [`job-${job}`, 10 * job * SECOND_US]
    const base = { key, outcome: 'ok', callUs, endUs: callUs + 3 * SECOND_US } as const
    const call = (kind: JobCall['kind'], out: JobCall['out']) => history.jobCalls.push({ ...base, id: ++id, kind, out })
    call('add', true)
    const input = id
    call('add', false)
    const end = job % 4 === 3 ? 'cancelled' : ++id
    if (end !== 'cancelled') history.runs.push({ ...base, id: end, kind: 'run', input, seat: 1 })
    call('cancel', end === 'cancelled')
    call('result', end)
    history.finalJobs[key] = { input, end }
  }
  return history
}

test('the history of a correct queue has no anomaly', () => {
  expect(checkJobs(cleanHistory())).toEqual({})
})

test.each(Object.entries(JOB_FORGERIES))('a history that is forged to show %s is reported so', (anomaly, forge) => {
  const history = cleanHistory()
  forge(history)
  expect(Object.keys(checkJobs(history))).toContain(anomaly)
})

test('a history that is too thin to forge does not count as checked', () => {
  expect(() => unnoticedInJobs({ ...cleanHistory(), runs: [] })).toThrow('no call that suits the forgery')
})

test.each([
  ['its worker, during the first run', 2, -9, -5, []],
  ['its worker, long before', 2, -30, -20, ['repeated-run', 'concurrency']],
  ['its worker, after the second start', 2, 1, 2, ['repeated-run', 'concurrency']],
  ['the worker of the second run', 1, -9, -5, ['repeated-run', 'concurrency']],
])('only a fault that can have cost a run its job excuses it: a fault of %s', (_, seat, from, to, anomalies) => {
  const history = cleanHistory()
  const [second] = history.runs
  const at = (seconds: number) => second.callUs + seconds * SECOND_US
  for (let id = 1000; id < 1000 + CONCURRENCY; id++) history.runs.push({ ...second, id, seat: 2, callUs: at(-10) })
  history.disturbances.push({ seat, beginUs: at(from), endUs: at(to) })
  expect(Object.keys(checkJobs(history))).toEqual(anomalies)
})

test('a cancelled job must not have a result, and an add without an answer may have made no job', () => {
  const history = cleanHistory()
  history.jobCalls.push({ id: 1000, kind: 'add', key: 'unanswered', outcome: 'unknown', callUs: 0 })
  expect(checkJobs(history)).toEqual({})
  history.jobCalls.push({ id: 1001, kind: 'cancel', key: 'job-0', outcome: 'ok', out: true, callUs: 0 })
  expect(Object.keys(checkJobs(history))).toEqual(['changed-result'])
})
