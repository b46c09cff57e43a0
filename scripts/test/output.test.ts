import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { removeStaleOutput } from '../build/transpile.mjs'

it('a missing declaration forces a new type check, and output without a source file is removed', () => {
  const folder = mkdtempSync(join(tmpdir(), 'walrus-scripts-'))
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  for (const name of ['src', 'dist']) mkdirSync(join(folder, name))
  for (const name of [
    'src/a.ts',
    'src/b.ts',
    'dist/a.js',
    'dist/b.js',
    'dist/a.d.ts',
    'dist/b.d.ts',
    'dist/old.js',
    'dist/.tsbuildinfo',
  ])
    writeFileSync(join(folder, name), '')
  removeStaleOutput(folder)
  const isThere = () => ['dist/a.js', 'dist/old.js', 'dist/.tsbuildinfo'].map((name) => existsSync(join(folder, name)))
  expect(isThere()).toEqual([true, false, true])
  rmSync(join(folder, 'dist/b.d.ts'))
  removeStaleOutput(folder)
  expect(isThere()).toEqual([true, false, false])
})
