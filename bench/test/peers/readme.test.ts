import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { chartsOf } from '../../dist/peers/page/charts.js'
import { readmePartOf, withReadmePart } from '../../dist/peers/page/readme.js'
import type { Results } from '../../dist/peers/results.js'
import { measurement, resultsOf, someResults, steadily } from './fixtures.js'

const partOf = (results: Results) => readmePartOf(results, chartsOf(results, 'light'), 'docs/internals', 'benchmarks')

describe("the README's benchmark excerpt", () => {
  it('has one plot, and links the benchmark page', () => {
    const part = partOf(someResults())
    expect(part.match(/<img/g)).toHaveLength(1)
    expect(part).toContain('src="docs/internals/benchmarks/rate-none-10-light.svg"')
    expect(part).toContain('[method and all results](docs/internals/benchmarks.md)')
  })

  it("compares each figure with the strongest of each column's peers, and names the best of several systems", () => {
    const part = partOf(
      resultsOf('each-10', {
        'walrus-node': steadily(1200),
        'walrus-node-earlier': steadily(9000),
        'walrus-rust-append': steadily(100),
        'walrus-rust-batch': steadily(600),
        kafka: steadily(1),
        'kafka-tuned': steadily(400),
        redis: steadily(200),
        'better-sqlite3': steadily(300),
        'sonic-boom': steadily(1500),
        'write-stream': steadily(2400),
      }),
    )
    expect(part).toContain('| records/s, 10 producers, synced | 1,200 | 2.00× | 3.00× | – | SQLite: 4.00× | 0.50× |')
    expect(part).not.toContain('noisy')
  })

  it('has a row for the default writers, and one for inline writers', () => {
    const rounds = { 'walrus-node': steadily(100), 'walrus-node-inline': steadily(300), rocksdb: steadily(200) }
    const part = partOf(resultsOf('each-1-wait', rounds))
    expect(part).toContain('| records/s, one producer awaiting each sync | 100 | – | – | 0.50× | – | – |')
    expect(part).toContain("| the same with `writers: 'inline'` | 300 | – | – | 1.50× | – | – |")
  })

  it('replaces a ratio whose rounds disagree with a marker, and explains it', () => {
    const rocksdb = [50, 100, 200].map((rate) => measurement(rate))
    const part = partOf(resultsOf('each-10', { 'walrus-node': steadily(100), rocksdb }))
    expect(part).toContain('| 100 | – | – | *noisy* | – | – |')
    expect(part).toContain('*noisy*: the middle rounds')
  })

  it('shows no latency for a peer that cannot sustain the rate', () => {
    const at = (p99: number) => steadily(1, { figures: { 'records/s at 10000': 10_000, 'p99 at 10000': p99 } })
    const behind = steadily(1, { figures: { 'records/s at 10000': 5000 } })
    // One good round of three does not count.
    const rounds = { 'walrus-node': at(2), 'kafka-tuned': [at(1)[0], ...behind.slice(1)], nats: behind, redis: at(6) }
    expect(partOf(resultsOf('tail', rounds))).toContain('| 2 | – | *cannot sustain* | – | Redis: 3.00× | – |')
  })

  it('replaces only the text between its markers', () => {
    const readme = readFileSync(new URL('../../../README.md', import.meta.url), 'utf8')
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
