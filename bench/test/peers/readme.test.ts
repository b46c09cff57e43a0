import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { parseArguments } from '../../dist/peers/arguments.js'
import { limitToHeadline } from '../../dist/peers/headline.js'
import { chartsOf } from '../../dist/peers/page/charts.js'
import { pageOf } from '../../dist/peers/page/page.js'
import { readmePartOf, withReadmePart } from '../../dist/peers/page/readme.js'
import { tablesOf } from '../../dist/peers/page/tables-page.js'
import { PEERS } from '../../dist/peers/peer/peers.js'
import type { PeerResults, Results } from '../../dist/peers/results.js'
import { WORKLOADS } from '../../dist/peers/workload.js'
import { measurement, resultsOf, someCalls, someJobs, somePipeline, someResults, steadily } from './fixtures.js'

const read = (path: string): string => readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8')
const partOf = (results: Results): string => readmePartOf(results, 'docs/internals').replaceAll('&nbsp;', ' ')
const rowsOf = (results: Results): string[] => partOf(results).split('\n\n')[0].split('\n').slice(2)
const at = (...rates: number[]) => rates.map((rate) => measurement(rate))

describe("the README's table", () => {
  it('matches the stored results, as do the benchmark pages', () => {
    const results: Results = JSON.parse(read('docs/internals/benchmarks.json'))
    const charts = chartsOf(results, 'light')
    expect(read('README.md')).toContain(`-->\n\n${readmePartOf(results, 'docs/internals')}\n\n<!--`)
    expect(read('docs/internals/benchmarks.md')).toBe(pageOf(results, charts, 'benchmarks'))
    expect(read('docs/internals/benchmarks/tables.md')).toBe(tablesOf(results, charts))
  })

  it('compares the log with the strongest variant of each system', () => {
    const results = resultsOf('each-10', {
      'walrus-node': steadily(1200),
      'walrus-node-inline': steadily(9000),
      'walrus-rust-append': steadily(100),
      'walrus-rust-batch-mmap': steadily(600),
      'kafka-tuned': steadily(400),
    })
    expect(rowsOf(results)).toEqual(['| Ten threads append in bulk, synced | 1,200/s<br>2.0× original<br>3.0× Kafka |'])
  })

  it('adds the range if the rounds differ widely, or disagree on the winner', () => {
    const rounds = { 'walrus-node': at(100, 200, 200), rocksdb: at(10, 40, 100), 'better-sqlite3': at(90, 220, 250) }
    expect(rowsOf(resultsOf('each-1-wait', rounds))).toEqual([
      '| One caller awaits each append | 200/s (100 to 200)<br>' +
        '5.0× RocksDB (2.0 to 10)<br>**0.91× SQLite** (0.80 to 1.1) |',
    ])
  })

  it('has jobs with few and with many callers, marks the losses, and reports the stalls', () => {
    const results = { ...someResults(), jobs: someJobs() }
    expect(rowsOf(results).slice(1)).toEqual([
      '| Jobs in one process, with one caller | 2,000/s<br>2.0× BullMQ<br>**0.50× SQLite** |',
      '| Jobs in 4 processes, with 25 callers each | 12,000/s<br>12× BullMQ<br>3.0× SQLite |',
    ])
    expect(partOf(results)).toContain('7 ms with Walrus, 9 ms with BullMQ and 900 ms with SQLite')
  })

  it("has the pipeline's stored rates and the calls to an actor, and marks the losses", () => {
    expect(rowsOf({ ...someResults(), pipeline: somePipeline(), calls: someCalls() }).slice(1)).toEqual([
      '| A pipeline from HTTP to SQLite, one record per request | 500/s<br>**0.50× Redis with piscina** |',
      '| The same with 100 per request | 3,000/s<br>3.0× Redis with piscina |',
      '| One caller awaits each call to an actor | 200/s<br>2.0× piscina<br>4.0× comlink |',
      '| The same beside a busy process | 80/s<br>**0.80× piscina**<br>1.6× comlink |',
    ])
  })

  it('dates the jobs separately if they are from another run', () => {
    const results = { ...someResults(), jobs: someJobs() }
    expect(partOf(results)).toContain('3 rounds: version 1.2.3 on 2 cores with Node 20.20.2, on 2026-01-02. ')
    results.jobs.machine.date = '2025-05-06'
    expect(partOf(results)).toMatch(/on 2026-01-02; for jobs, version 1.2.3 .* on 2025-05-06\. /)
  })

  it('replaces only the text between its markers', () => {
    const readme = read('README.md')
    const once = withReadmePart(readme, 'first')
    const twice = withReadmePart(once, 'second')
    expect(once).toContain('\n\nfirst\n\n')
    expect(twice).toBe(once.replace('\n\nfirst\n\n', '\n\nsecond\n\n'))
    const outside = (text: string) => text.split(/<!-- benchmarks: written.*<!-- benchmarks: end -->/s)
    expect(outside(readme)).toHaveLength(2)
    expect(outside(twice)).toEqual(outside(readme))
  })

  it('leaves the README unchanged if the markers are missing or nothing was measured', () => {
    expect(withReadmePart('# Something else\n', 'part')).toBe('# Something else\n')
    const results = someResults()
    results.peers = results.peers.slice(0, 1)
    expect(partOf(results)).toBe('')
    expect(withReadmePart('any', '')).toBe('any')
  })
})

describe('--headline', () => {
  const names = { peers: PEERS.map(({ name }) => name), workloads: WORKLOADS.map(({ name }) => name) }

  it('runs the log and three rivals for each row of appends', () => {
    const { only, workloads } = parseArguments(['--headline'], names)
    const peers = ['walrus-node', ...only].map(
      (name): PeerResults => ({
        ...someResults().peers[0],
        name,
        workloads: workloads.map((workload) => ({ workload, settings: '', rounds: [] })),
      }),
    )
    limitToHeadline(peers)
    for (const found of peers.flatMap((peer) => peer.workloads)) if (!found.unable) found.rounds = steadily(100)
    expect(rowsOf({ ...someResults(), peers }).map((row) => row.match(/×/g)?.length)).toEqual([3, 3, 3])
  })

  it('yields to explicit settings', () => {
    expect(parseArguments(['--headline', '--rounds', '1'], names)).toMatchObject({ rounds: 1, seconds: 1.5 })
  })

  it('refuses to run without a peer', () => {
    expect(() => limitToHeadline(someResults().peers)).toThrow('needs rocksdb: there is no micromamba')
  })
})
