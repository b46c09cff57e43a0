import { execFileSync } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { argumentsOf } from '../bench/starts.mjs'
import { planChunks, requireNoCycle } from '../build/chunks.mjs'
import { root } from '../prepare.mjs'

/** The package's files that a start compiles, once for each thread that does. V8 writes each thread's list when the thread ends. */
function loadedBy(start: string): URL[] {
  const directory = mkdtempSync(join(tmpdir(), 'walrus-scripts-'))
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }))
  const lists = join(directory, 'lists')
  const env = { ...process.env, NODE_V8_COVERAGE: lists }
  execFileSync(process.execPath, argumentsOf(root, start, join(directory, 'data')), { env })
  const scripts = readdirSync(lists).flatMap((file) => JSON.parse(readFileSync(join(lists, file), 'utf8')).result)
  return scripts
    .filter(({ url }) => /^file:.*\/dist\/(index|lib\/|command\/)/.test(url) && !url.includes('/.pnpm/'))
    .map(({ url }) => new URL(url))
}

// A start takes time in proportion to both counts. Before you raise a budget, run `npm run bench starts`, and see scripts/build/chunks.mjs.
it.each([
  ['import', 5, 510],
  ['an actor system', 9, 610],
  ['the first append', 20, 1880],
  ['the first inline append', 26, 1710],
  ["a shared log's first job", 64, 3950],
  ['walrus --version', 16, 800],
])('%s loads at most %i files and %i KB', (start, filesMax, kilobytesMax) => {
  const files = loadedBy(start)
  expect(files.length).toBeGreaterThan(2)
  expect(files.length, files.join('\n')).toBeLessThanOrEqual(filesMax)
  expect(files.reduce((bytes, file) => bytes + statSync(file).size, 0) / 1000).toBeLessThanOrEqual(kilobytesMax)
})

it('a small module joins a larger chunk, unless other starts would then load a library for it', () => {
  const plan = (smallImports: string[]) => {
    const imports: Record<string, string[]> = { a: ['common', 'small'], b: ['common'], small: smallImports }
    const bytes: Record<string, number> = { a: 1e6, b: 1e6, common: 1e6, small: 10 }
    const starts = [['a'], ['b'], ['common', 'small']].map((modules) => ({ weight: 1, modules }))
    const chunks = planChunks(
      starts,
      (id) => imports[id] ?? [],
      (id) => bytes[id],
    )
    return chunks.map((modules) => modules.map(({ id }) => id).join(' ')).sort()
  }
  expect(plan([])).toEqual(['a', 'b', 'common small'])
  expect(plan(['library'])).toEqual(['a', 'b', 'common', 'small'])
})

it('chunks that import each other fail the build', () => {
  const chunks = (last: string) => [
    { fileName: 'a', imports: ['b'] },
    { fileName: 'b', imports: [last] },
  ]
  expect(() => requireNoCycle(chunks('node:fs'))).not.toThrow()
  expect(() => requireNoCycle(chunks('a'))).toThrow('a, b')
})
