import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { basename, join, sep } from 'node:path'
import { expect, it } from 'vitest'
import { FOLDERS } from '../../test/released/folders.js'
import { RELEASES } from '../bench/earlier-build.mjs'
import { packageFolders, root } from '../prepare.mjs'
import { isAtLeast } from '../release/releases.mjs'
import { deadLinksOf, linksOf, strayPathsOf } from './links.js'

const read = (file: string): string => readFileSync(join(root, file), 'utf8')
const wordsIn = (text: string): number => text.match(/\S+/g)?.length ?? 0
const codesIn = (text: string, pattern: RegExp): string[] => [...text.matchAll(pattern)].map(([, code]) => code).sort()

const folders = ['.', 'bench', 'docs', 'examples', 'test'].map((name) => join(root, name))
const pages = [
  ...[...folders, ...subfolders('docs'), ...subfolders('examples'), ...packageFolders()].flatMap(pagesIn),
  ...sourceReadmes(),
]

it('docs/reference/errors.md lists exactly the error codes that exist', () => {
  const [, type] = /type WalrusErrorCode =([^\n]*(?:\n {2}\|.*)+)/.exec(read('packages/core/src/errors.ts')) ?? ['', '']
  const codes = codesIn(type, /'([A-Z_]+)'/g)
  expect(codes).toContain('INVALID_ARGUMENT')
  expect(codesIn(read('docs/reference/errors.md'), /^\| `([A-Z_]+)` \| .+ \| .+ \|$/gm)).toEqual(codes)
})

it('every earlier version in the changelog has a commit and stored data, and the packages have the newest', () => {
  const [newest, ...earlier] = [...read('CHANGELOG.md').matchAll(/^## (\d\S+)/gm)].map(([, version]) => version)
  expect(Object.keys(RELEASES).reverse()).toEqual(earlier)
  for (const version of earlier) {
    expect(existsSync(join(root, 'test/released', FOLDERS[version], 'data.tar.gz'))).toBe(true)
    expect(read('docs/operating/upgrading.md')).toContain(`| ${version} | \`${RELEASES[version].slice(0, 7)}`)
  }
  const isReleased = !read('CHANGELOG.md').includes(`## ${newest} (unreleased)`)
  expect(newest in FOLDERS, `${newest} has stored data`).toBe(isReleased)
  for (const folder of [root, join(root, 'examples'), join(root, 'test'), ...packageFolders()])
    expect(JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')).version, folder).toBe(newest)
})

it('each changelog entry from 0.9.0 on has "Before you upgrade", "Added" and "Fixed", in that order', () => {
  const expected = ['Before you upgrade', 'Added', 'Fixed']
  const entries = read('CHANGELOG.md').split(/^## /m).slice(1)
  const versionOf = (entry: string): string => entry.split(/\s/, 1)[0]
  const recent = entries.filter((entry) => isAtLeast(versionOf(entry), '0.9.0'))
  expect(recent.map(versionOf)).toContain('0.9.0')
  for (const entry of recent) {
    const headings = [...entry.matchAll(/^### (.*)$/gm)].map(([, heading]) => heading)
    // `npm run release -- --begin` opens an empty entry, which gains its headings as the release gains changes.
    const isUnreleased = entry.startsWith(`${versionOf(entry)} (unreleased)`)
    const required = isUnreleased ? expected.filter((heading) => headings.includes(heading)) : expected
    expect(headings, versionOf(entry)).toEqual(required)
  }
})

it('the five pages of the first hour begin the index, and have at most 6,000 words together', () => {
  const first = [...read('docs/README.md').matchAll(/\]\((.+?)\)/g)].slice(0, 5).map(([, page]) => page)
  expect(first).toEqual(['tutorial.md', 'concepts.md', 'guide/pipeline.md', 'guide/jobs.md', 'guide/actors.md'])
  expect(wordsIn(first.map((page) => read(`docs/${page}`)).join('\n'))).toBeLessThanOrEqual(6000)
})

it('the README and each guide have at most 1,200 words, as `wc -w` counts them', () => {
  const tooLong = [join(root, 'README.md'), ...pagesIn(join(root, 'docs/guide'))]
    .map((page) => ({ page, words: wordsIn(readFileSync(page, 'utf8')) }))
    .filter(({ words }) => words > 1200)
  expect(tooLong, 'move or drop what the reader does not need, but compress no sentence').toEqual([])
})

it('every link in the docs points to an existing file and heading', () => {
  expect(pages.flatMap(linksOf).length).toBeGreaterThan(100)
  expect(pages.flatMap(deadLinksOf)).toEqual([])
})

it('every path in ARCHITECTURE.md refers to a folder or to exactly one file', () => {
  const sources = [
    'packages/core/src',
    'packages/actors/src',
    'packages/ingest/src',
    'packages/kafka/src',
    'packages/console/src',
    'packages/cluster/src',
    'packages/command/src',
    'scripts',
    'bench/peers',
    'packages/core/test',
    'packages/actors/test',
    'packages/kafka/test',
    'packages/console/test',
    'packages/cluster/test',
    'packages/command/test',
    'test',
  ]
  expect(strayPathsOf(join(root, 'ARCHITECTURE.md'), root, sources)).toEqual([])
})

it('every source path mentioned in the docs exists', () => {
  const trees = packageFolders().flatMap((folder) => [join(folder, 'src'), join(folder, 'test')])
  const suites = subfolders('test').filter((folder) => basename(folder) !== 'node_modules')
  const files = [...trees, ...suites, join(root, 'scripts'), join(root, 'bench/src')]
    .filter((tree) => existsSync(tree))
    .flatMap((tree) => readdirSync(tree, { recursive: true, encoding: 'utf8' }).map((name) => join(tree, name)))
  // Pages may leave out `src`, and any leading folders.
  const withoutSrc = (path: string): string => path.replaceAll(sep, '/').replaceAll('/src/', '/')
  const known = files.map(withoutSrc)
  const missing = pages.flatMap((page) =>
    codesIn(readFileSync(page, 'utf8'), /`(\w[\w-]*(?:\/[\w.-]+)+\.(?:ts|mjs|wat))`/g)
      .filter((name) => !known.some((file) => file.endsWith(withoutSrc(`/${name}`))))
      .map((name) => `${page}: ${name}`),
  )
  expect(missing).toEqual([])
})

function sourceReadmes(): string[] {
  return packageFolders().flatMap((folder) =>
    readdirSync(join(folder, 'src'), { recursive: true, encoding: 'utf8' })
      .filter((name) => name.endsWith('README.md'))
      .map((name) => join(folder, 'src', name)),
  )
}

function subfolders(name: string): string[] {
  const entries = readdirSync(join(root, name), { withFileTypes: true })
  return entries.filter((entry) => entry.isDirectory()).map((entry) => join(root, name, entry.name))
}

function pagesIn(folder: string): string[] {
  const pages = readdirSync(folder).filter((name) => name.endsWith('.md'))
  return pages.map((name) => join(folder, name))
}
