// Evaluates deploy/alerts.yaml, and checks an application's metrics, with Prometheus's own tool.

import { spawnSync } from 'node:child_process'
import fs from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { Registry } from 'prom-client'
import { expect, test } from 'vitest'
import { actorMetrics, withTestKit } from 'walrus-log'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'

const RULES = fileURLToPath(new URL('../../deploy/alerts.yaml', import.meta.url))
const JOB_ALERTS = 'ALERTS{alertstate="firing", alertname=~"Walrus(Jobs|Queue|Workers).*"}'
const MINUTES = 60

function promtool(words: string[], input = ''): void {
  const { status, stdout, stderr, error } = spawnSync(process.env['WALRUS_PROMTOOL'] || 'promtool', words, {
    input,
    encoding: 'utf8',
  })
  if (error)
    throw new Error('promtool is needed on the PATH or in WALRUS_PROMTOOL; .ci/run installs it', { cause: error })
  expect(status, stdout + stderr).toBe(0)
}

/** `series` has a value for each minute, in promtool's notation. `firing` has the alerts of the queue `mails` at some minutes. */
function evaluate(series: [name: string, values: string][], firing: Record<number, string[]>): void {
  const file = path.join(temporaryDirectory(), 'test.json')
  const checks = Object.entries(firing).map(([minute, names]) => ({
    expr: `count by (alertname, queue) (${JOB_ALERTS})`,
    eval_time: `${minute}m`,
    exp_samples: names.map((name) => ({ labels: `{alertname="${name}", queue="mails"}`, value: 1 })),
  }))
  const input = series.map(([name, values]) => ({ series: name, values }))
  const tests = [{ interval: '1m', input_series: input, promql_expr_test: checks }]
  fs.writeFileSync(file, JSON.stringify({ rule_files: [RULES], evaluation_interval: '1m', tests }))
  promtool(['test', 'rules', file])
}

const named = (name: string, instance = 'a', labels = ''): string =>
  `walrus_queue_${name}{job="walrus", instance="${instance}", queue="mails"${labels}}`

const attempts = (values: Record<string, string>, instance = 'a'): [string, string][] =>
  ['done', 'retried', 'failed', 'postponed'].map((outcome) => [
    named('attempts_total', instance, `, outcome="${outcome}"`),
    values[outcome] ?? `0x${MINUTES}`,
  ])

test('all rules are valid', () => promtool(['check', 'rules', RULES]))

test('a high share of failures fires one alert, however many processes report it, and that ends with them', () => {
  const night = { done: '0+100x20 2000x9 2000+100x30', failed: '0x20 100+100x9 1000x30' }
  evaluate([...attempts(night), ...attempts(night, 'b')], { 20: [], 30: ['WalrusJobsFailing'], 55: [] })
})

test.for([
  ['one in ten fails', { done: '0+90x60', failed: '0+10x60' }, false],
  ['a quiet queue retries once', { done: '0x20 1x40', retried: '0x19 1x41' }, false],
  ['a nightly job fails for good', { failed: '0x20 1x40' }, true],
  ['all attempts are retried', { retried: '0+2x60' }, true],
  ['postponements outnumber the failures', { failed: '0+1x60', postponed: '0+1000x60' }, true],
] as const)('the alert for failures, if %s', ([, values, fires]) =>
  evaluate(attempts(values), { 30: fires ? ['WalrusJobsFailing'] : [] }),
)

test('old failures and crashes fire nothing when the queue moves to another instance', () => {
  const during = (instance: string, around: (values: string) => string): [string, string][] => [
    ...attempts(
      { done: around('9000+1x19'), failed: around('5000x19'), retried: around('0x19'), postponed: around('0x19') },
      instance,
    ),
    [named('repeated_crashes_total', instance), around('7x19')],
  ]
  evaluate([...during('a', (values) => `${values} stale`), ...during('b', (values) => `_x21 ${values}`)], {
    22: [],
    30: [],
    40: [],
  })
})

test('repeated crashes fire an alert, also if the only process was down meanwhile', () =>
  evaluate([[named('repeated_crashes_total'), '0x10 stale _x3 4x45']], { 10: [], 16: ['WalrusJobsCrashing'], 50: [] }))

test('repeated crashes fire an alert if each process returns as another instance', () =>
  evaluate(
    [0, 1, 2].map((n) => [named('repeated_crashes_total', `pod-${n}`), `_x${5 * n + 1} ${n}x2 stale`]),
    { 3: [], 8: ['WalrusJobsCrashing'] },
  ))

test('neither the one failure that a brief instance has seen fires an alert, nor a counter that has fallen', () => {
  const brief = { done: '_x20 2000 2000 stale', failed: '_x20 0 1 stale', retried: '_x20 0 0 stale', postponed: '_' }
  evaluate([...attempts({ done: '0+100x60', failed: '0x20 1x40' }), ...attempts(brief, 'b')], { 28: [] })
  evaluate(attempts({ failed: '5001x20 5000x40' }), { 22: [], 28: [] })
})

test.for([
  ['blocked_workers', '1', 'WalrusWorkersBlocked'],
  ['disk_full', '1', 'WalrusQueueDiskFull'],
  ['waiting_seconds', '1800', 'WalrusJobsWaiting'],
])('%s fires an alert only if it lasts', ([name, value, alert]) =>
  evaluate([[named(name), `0x4 ${value} 0x3 ${value}x20`]], { 5: [], 12: [], 20: [alert] }),
)

test.for([
  ['has work but no worker', '5x60', '1x10 0x50', '0x60', true],
  ['has no worker during a deploy', '5x60', '1x14 0x2 1x43', '0x60', false],
  ['has no work', '0x60', '0x60', '0x60', false],
  ['is paused', '5x60', '0x60', '1x60', false],
] as const)('the alert for a missing worker, if a queue %s', ([, waiting, workers, paused, fires]) =>
  evaluate(
    [
      [named('jobs', 'a', ', state="waiting"'), waiting],
      [named('jobs', 'a', ', state="done"'), '9x60'],
      [named('workers'), workers],
      [named('paused'), paused],
    ],
    { 12: [], 17: fires ? ['WalrusQueueWithoutWorker'] : [] },
  ),
)

test("an application reports every series that the jobs' rules and the guide's queries name, in a valid format", () =>
  withTestKit(async (kit) => {
    await kit.walrus.queue('mails')
    const registry = new Registry()
    actorMetrics(kit.walrus, { registry })
    const lines = (await registry.metrics()).split('\n').filter((line) => line.includes('walrus_queue_'))
    promtool(['check', 'metrics'], `${lines.join('\n')}\n`)
    const guide = new URL('../../docs/guide/prometheus.md', import.meta.url)
    const wanted = [RULES, guide].flatMap(
      (file) => fs.readFileSync(file, 'utf8').match(/walrus_queue_(?!recent_attempts)\w+/g)!,
    )
    expect(lines.map((line) => line.split('{')[0])).toEqual(expect.arrayContaining([...new Set(wanted)]))
  }))
