import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { type ClusterResults, pageOf } from '../../dist/peers/clusters/page.js'

const docs = (name: string): string => readFileSync(new URL(`../../../docs/internals/${name}`, import.meta.url), 'utf8')
const measured: ClusterResults = JSON.parse(docs('benchmarks-clusters.json'))

test('the cluster page matches its stored results', () => {
  expect(docs('benchmarks-clusters.md')).toBe(`${pageOf(measured)}\n`)
})

test('the cluster page has the median of the per-round ratios, and reports missing results', () => {
  const rounds = {
    bare: [1000, 2000, 100].map((rate) => ({ 1: rate })),
    walrus: [500, 200, 60].map((rate) => ({ 1: rate })),
  }
  const page = pageOf({ ...measured, rounds, failures: { etcd: 'go build ended with 1' } })
  expect(page).toContain('| binary protocol: 1 waiting client | bare loop in C | 0.5 (0.1..0.6) |')
  expect(page).toMatch(/10 pipelining \| Kafka.* not measured \|/)
  expect(page).toMatch(/\*\*etcd .*\*\* is not measured: go build ended with 1/)
})

test('the 200-topic section has the range of each contender, and names one that failed', () => {
  const rounds = { walrus: [900, 1000, 800].map((topics) => ({ topics })) }
  const failures = { nats: 'go build ended with 1' }
  const page = pageOf({ ...measured, manyTopics: { ...measured, seconds: 1, rounds, failures } })
  expect(page).toContain('| Walrus for Node, binary protocol | 900 (800..1,000) |')
  expect(page).toMatch(/\*\*NATS .*\*\* is not measured: go build ended with 1/)
})
