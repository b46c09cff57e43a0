// Which changes void the recorded result of a check, on a small built tree.

import { spawnSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { keepsAccessTimes, watchLoads } from '../release/product.mjs'
import { recordResult, resultsOf } from '../release/results.mjs'

const manifest = (more = {}) => JSON.stringify({ version: '1.0.0', type: 'module', dependencies: { a: '^1' }, ...more })

const FILES = {
  'package.json': manifest(),
  'node_modules/a/package.json': '{ "version": "1.0.0", "dependencies": { "c": "^1" } }',
  'node_modules/c/package.json': '{ "version": "1.0.0" }',
  'scripts/build/declarations.mjs': '',
  'api/walrus-log.api.md': 'export const one: 1',
  'dist/THIRD-PARTY-NOTICES.txt': 'b 1.0.0',
  // The thread loads a file, and then its process is killed.
  'dist/index.js': `import { Worker } from 'node:worker_threads'
    new Worker(new URL('./lib/thread.js', import.meta.url)).on('exit', () => process.kill(process.pid, 'SIGKILL'))`,
  'dist/lib/thread.js': "import '../../packages/core/dist/log/log.js'",
  'dist/lib/kafka.js': 'export const one = 1',
  'packages/core/dist/log/log.js': 'export const one = 1',
  'packages/core/dist/backup/backup.js': 'export const one = 1',
  'scripts/release/.keep': '',
}

function builtTree() {
  const build = temporaryDirectory()
  const write = (files: Record<string, string>) => {
    for (const [file, text] of Object.entries(files)) {
      mkdirSync(dirname(join(build, file)), { recursive: true })
      writeFileSync(join(build, file), text)
    }
  }
  write(FILES)
  const check = async () => ({
    passed: false,
    report: [`${spawnSync(process.execPath, [join(build, 'dist/index.js')]).signal}`],
  })
  return { build, write, check, held: async () => [...(await resultsOf(build)).keys()] }
}

describe('a recorded result', { tags: 'linux' }, () => {
  it('keeps its outcome beside those of other checks', async () => {
    const { build, check } = builtTree()
    await recordResult(build, 'first', check)
    await recordResult(build, 'second', async () => ({ passed: true, report: [] }))
    expect(Object.fromEntries(await resultsOf(build))).toMatchObject({
      first: { passed: false, report: ['SIGKILL'] },
      second: { passed: true },
    })
  })

  it.each([
    ['tests and prose', { 'test/a.test.ts': 'test()', 'README.md': 'Text' }],
    ['comments and formatting', { 'packages/core/dist/log/log.js': '/** One. */\nexport const one =\n  1; // Why' }],
    [
      'the tools of development',
      { 'package.json': manifest({ description: 'A log', scripts: { a: 'b' }, devDependencies: { c: '1' } }) },
    ],
  ])('holds after a change of %s', async (_, change) => {
    const { build, write, check, held } = builtTree()
    await recordResult(build, 'loads', check)
    await recordResult(build, 'packs', check, { usesSources: true })
    write(change)
    expect(await held()).toEqual(['loads', 'packs'])
  })

  it.each([
    ['a file of the bundle that a thread has loaded', { 'dist/lib/thread.js': 'process.exit()' }],
    ['a loaded module', { 'packages/core/dist/log/log.js': 'export const one = 2' }],
    ['an installed library', { 'node_modules/a/package.json': '{ "version": "1.0.1" }' }],
    ["a library's own dependency", { 'node_modules/c/package.json': '{ "version": "1.0.1" }' }],
    ['a bundled library', { 'dist/THIRD-PARTY-NOTICES.txt': 'b 1.0.1' }],
    ['the version', { 'package.json': manifest({ version: '1.1.0' }) }],
  ])('is void after a change of %s', async (_, change) => {
    const { build, write, check, held } = builtTree()
    await recordResult(build, 'loads', check)
    write(change)
    expect(await held()).toEqual([])
  })

  it.each([
    ['a file of the bundle', { 'dist/lib/kafka.js': 'export const one = 2' }],
    ['a module', { 'packages/core/dist/backup/backup.js': 'export const one = 2' }],
    ['a new file', { 'dist/lib/new.js': '' }],
    ['the public types', { 'api/walrus-log.api.md': '' }],
  ])('holds after a change of %s that its run has not loaded, unless it packs the product', async (_, change) => {
    const { build, write, check, held } = builtTree()
    await recordResult(build, 'loads', check)
    await recordResult(build, 'packs', check, { usesSources: true })
    await recordResult(build, 'loads a copy', async () => ({ passed: true, report: [] }))
    write(change)
    // Without access times, every run counts as loading everything.
    expect(await held()).toEqual(keepsAccessTimes(build) ? ['loads'] : [])
  })

  it('is missing if the product has changed during its run, even if that was reverted', async () => {
    const { build, write, check, held } = builtTree()
    await recordResult(build, 'loads', () => {
      write({ 'dist/lib/thread.js': '' })
      return check().finally(() => write(FILES))
    })
    expect(await held()).toEqual([])
  })

  it('does not lose what it has loaded when another run begins', async () => {
    const { build, write, check, held } = builtTree()
    await recordResult(build, 'loads', () => check().finally(() => watchLoads(build)))
    write({ 'dist/lib/thread.js': '' })
    expect(await held()).toEqual([])
  })

  it('holds again once a fix is reverted, if it is a failure', async () => {
    const { build, write, check } = builtTree()
    await recordResult(build, 'loads', check)
    write({ 'dist/lib/thread.js': '' })
    await recordResult(build, 'loads', async () => ({ ...(await check()), passed: true }))
    expect((await resultsOf(build)).get('loads')?.passed).toBe(true)
    write(FILES)
    expect((await resultsOf(build)).get('loads')?.passed).toBe(false)
  })

  it('is not replaced by a run that ends without an outcome', async () => {
    const { build, check } = builtTree()
    await recordResult(build, 'loads', check)
    await expect(recordResult(build, 'loads', () => Promise.reject(new Error('crashed')))).rejects.toThrow('crashed')
    expect((await resultsOf(build)).get('loads')?.report).toEqual(['SIGKILL'])
  })
})
