import { describe, expect, it } from 'vitest'
import { chartsOf, ratesByPeer } from '../../dist/peers/page/charts.js'
import { pageOf } from '../../dist/peers/page/page.js'
import { tablesOf } from '../../dist/peers/page/tables-page.js'
import { measurement, resultsOf, someCalls, someJobs, somePipeline, someResults, steadily } from './fixtures.js'

const page = (results = someResults()) => pageOf(results, chartsOf(results, 'light'), 'plots')
const tables = (results = someResults()) => tablesOf(results, chartsOf(results, 'light'))

describe('the benchmark page', () => {
  it('lists the machine, settings and versions', () => {
    expect(page()).toContain('2026-01-02. A processor, 2 cores, 24 GiB of memory, Linux 6, ext4, Node v20.20.2.')
    expect(page()).toContain('Each run writes for 2 s, or 1,024 MiB of payload')
    expect(page()).toContain('Medians over 3 rounds.')
    expect(page()).toContain('- **Kafka** (1.2.3). About Kafka.')
    expect(tables()).toContain("| Kafka | kafka-tuned's settings |")
  })

  it('has a row for each peer that ran, with its ratio to ours', () => {
    const row = tables()
      .split('\n')
      .find((line) => line.startsWith('| Kafka |'))
    expect(row).toContain('| 100 | 83 | 100 | 50..100 | 0.50 |')
  })

  it('lists each peer that did not run, with the reason', () => {
    expect(tables()).toContain('- RocksDB: not set up: there is no micromamba')
    expect(tables()).toContain('- better-sqlite3: it cannot')
  })

  it('lists a peer that completed only some rounds', () => {
    expect(tables()).toContain('- fs.WriteStream: 2 of 3 rounds; the rest failed or were not run')
    expect(tables()).not.toContain('- Kafka: 3 of 3')
  })

  it('reports the background load', () => {
    const results = someResults()
    results.peers[1].workloads[0].rounds[0] = measurement(50, { disturbance: { others: 0.25, stolen: 0.01 } })
    expect(page(results)).toContain('kernel threads used 0 % (at most 25 %) of the CPU time,')
    expect(page(results)).toContain('other virtual machines on the host used 0 % (at most 1 %).')
  })

  it('has a paragraph for each faster peer', () => {
    expect(page()).toContain('**fs.WriteStream is faster here** (2.50 times our rate). ')
    expect(page()).not.toContain('**Kafka is faster here**')
  })

  it('does not count inline writers as a rival', () => {
    const rounds = { 'walrus-node': steadily(100), 'walrus-node-inline': steadily(600), rocksdb: steadily(50) }
    expect(page(resultsOf('each-1-wait', rounds))).not.toContain('is faster here')
  })

  it('gives a reason once, even if several peers win by it', () => {
    const rounds = { 'walrus-node': steadily(100), rocksdb: steadily(200), 'better-sqlite3': steadily(300) }
    expect(page(resultsOf('each-1-wait', rounds))).toContain(
      '**rocksdb is faster here** (2.00 times our rate). **better-sqlite3 is faster here** (3.00 times our rate). The log',
    )
  })

  it("has each queue's rate and ratio with their ranges, and the date of their own run", () => {
    const text = page({ ...someResults(), jobs: someJobs() })
    expect(text).toContain('| 1 × 1 | SQLite | 4,000 (4,000 to 4,000) | 0.50 (0.50 to 0.50) | 900 |')
    expect(text.match(/^\| \d+ × \d+ \| Walrus /gm)).toHaveLength(4)
    expect(text).toContain('Medians over 3 rounds, with their range. Walrus 1.2.3.\n2026-01-02.')
  })

  it('marks a lower rate or a longer time of the pipeline and the calls as a loss', () => {
    const text = page({ ...someResults(), pipeline: somePipeline(), calls: someCalls() })
    expect(text).toContain('| 1 | Walrus | 500 | **0.50** (0.50 to 0.50) | 0.10 (0.10 to 0.10) | 4,000 |')
    expect(text).toContain('| 10 | Walrus | 12.0 | **3.00** (3.00 to 3.00) | 2.00 |')
    expect(text).toContain('| Walrus | sink | 6.00 | 6.00 |')
    expect(text).toContain('| 100 | Walrus | 3,000 | 3.00 (3.00 to 3.00) |')
    expect(text).toContain('| calls/s | 200 | 100 | 50.0 | 2.00 (2.00 to 2.00) |  | 4.00 (4.00 to 4.00) |')
    expect(text).toContain(
      '| latency, µs | 200 | 100 | 50.0 | **2.00** (2.00 to 2.00) | at most 1, missed | **4.00** (',
    )
  })

  it('links a light and a dark version of each plot', () => {
    expect(page()).toContain('srcset="plots/rate-none-10-dark.svg"')
    expect(page()).toContain('src="plots/rate-none-10-light.svg"')
    expect(tables()).toContain('src="./time-none-10-light.svg"')
  })
})

describe('the plots', () => {
  it('show the fastest peer first', () => {
    expect(ratesByPeer(someResults(), 'none-10').map(({ peer }) => peer)).toEqual([
      'fs.WriteStream',
      'Walrus for Node',
      'Kafka',
    ])
  })

  it('include a bar chart and a time chart for a rate workload, in both themes', () => {
    const light = chartsOf(someResults(), 'light')
    const dark = chartsOf(someResults(), 'dark')
    expect(light.map(({ name }) => name)).toEqual(['rate-none-10', 'time-none-10'])
    expect(dark.map(({ name }) => name)).toEqual(light.map(({ name }) => name))
    expect(dark[0].specification['background']).not.toBe(light[0].specification['background'])
  })
})
