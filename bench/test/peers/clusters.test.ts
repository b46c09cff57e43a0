import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { type ClusterResults, pageOf } from '../../dist/peers/clusters/page.js'

const docs = (name: string): string => readFileSync(new URL(`../../../docs/internals/${name}`, import.meta.url), 'utf8')
const measured: ClusterResults = JSON.parse(docs('benchmarks-clusters.json'))

test('the cluster page matches its stored results', () => {
  expect(docs('benchmarks-clusters.md')).toBe(`${pageOf(measured)}\n`)
})

test('the cluster page checks each aim against per-round ratios or the longest pause, and reports missing results', () => {
  const rounds = {
    bare: [1000, 2000, 100].map((rate) => ({ 1: rate, 16: rate })),
    'bare-node': [400, 800, 40].map((rate) => ({ 1: rate, 16: rate })),
    walrus: [
      { 1: 500, 16: 250, pause: 0.3 },
      { 1: 200, 16: 500, pause: 0.4 },
      { 1: 60, 16: 25, pause: 1.5 },
    ],
  }
  const page = pageOf({ ...measured, rounds, failures: { etcd: 'go build ended with 1' } })
  expect(page).toContain('| binary protocol: 1 waiting client | bare loop in C | 0.45 | 0.5 (0.1..0.6) | 0.4 | yes |')
  expect(page).toContain(
    '| 0.25 (0.25..0.25) | 0.4 | **no**, by a factor of 2.0; the bare loop in Node also misses it |',
  )
  expect(page).toContain('| 0.4 (0.3..1.5) |  | **no**, by a factor of 1.5 |')
  expect(page).toMatch(/10 pipelining \| Kafka.* not measured \|/)
  expect(page).toMatch(/\*\*etcd .*\*\* is not measured: go build ended with 1/)
})

test('the 200-topic aim is judged against the faster peer of each round, and only if both peers were measured', () => {
  const rates = (...all: number[]) => all.map((topics) => ({ topics }))
  const rounds = { walrus: rates(900, 1000, 800), kafka: rates(100, 500, 100), nats: rates(450, 100, 200) }
  const pageWith = (some: ClusterResults['rounds'], failures = {}) =>
    pageOf({ ...measured, manyTopics: { machine: measured.machine, seconds: 1, rounds: some, failures } })
  expect(pageWith(rounds)).toContain('The ratio is 2 (2..4). Reached: **no**, by a factor of 1.5.')
  expect(pageWith({ ...rounds, walrus: rates(1350, 1500, 600) })).toContain('The ratio is 3 (3..3). Reached: yes.')
  const lacking = pageWith({ walrus: rounds.walrus, kafka: rounds.kafka }, { nats: 'go build ended with 1' })
  expect(lacking).toContain('the rate of the faster peer: not measured.')
  expect(lacking).toMatch(/\*\*NATS .*\*\* is not measured: go build ended with 1/)
})
