import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { chartsOf } from '../../dist/peers/page/charts.js'
import { readmePartOf, withReadmePart } from '../../dist/peers/page/readme.js'
import type { Results } from '../../dist/peers/results.js'
import { someResults } from './fixtures.js'

const partOf = (results: Results) => readmePartOf(results, chartsOf(results, 'light'), 'docs/internals', 'benchmarks')

describe("the README's benchmark excerpt", () => {
  it('has one plot, and compares each figure with the strongest peer', () => {
    const part = partOf(someResults())
    expect(part.match(/<img/g)).toHaveLength(1)
    expect(part).toContain('src="docs/internals/benchmarks/rate-none-10-light.svg"')
    expect(part).toContain('[method and all results](docs/internals/benchmarks.md)')
    expect(part).toContain('| records/s, 10 producers, not synced | 200 | sonic-boom | 0.42 (0.33..0.50) |')
    expect(part).not.toContain('| Kafka |')
  })

  it('replaces only the text between its markers', () => {
    const readme = readFileSync(new URL('../../../README.md', import.meta.url), 'utf8')
    const once = withReadmePart(readme, 'first')
    const twice = withReadmePart(once, 'second')
    expect(once).toContain('\n\nfirst\n\n')
    expect(twice).toBe(once.replace('\n\nfirst\n\n', '\n\nsecond\n\n'))
    expect(twice.startsWith(readme.slice(0, 1000))).toBe(true)
    expect(twice.endsWith(readme.slice(-1000))).toBe(true)
  })

  it('leaves the README unchanged if the markers are missing or nothing was measured', () => {
    expect(withReadmePart('# Something else\n', 'part')).toBe('# Something else\n')
    const results = someResults()
    results.peers = results.peers.slice(0, 1)
    expect(partOf(results)).toBe('')
    expect(withReadmePart('any', '')).toBe('any')
  })
})
