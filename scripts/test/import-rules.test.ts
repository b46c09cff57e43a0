import { expect, it } from 'vitest'
import { importProblems } from '../check-imports.mjs'

const RULES = {
  core: { '.': '' },
  lower: { '.': '' },
  app: { low: '', 'low/inner': 'low', side: '@lower', high: 'low/**', 'low/{main,start}.ts': '**' },
  upper: { '.': '@app' },
}
const FILES = ['low/a', 'low/main', 'low/start', 'low/inner/a', 'side/a', 'high/a']
const SOURCES = Object.fromEntries([
  ...['core', 'lower', 'upper'].map((name) => [`packages/${name}/src/index.ts`, '']),
  ...FILES.map((file) => [`packages/app/src/${file}.ts`, '']),
])

const problemsOf = (file: string, text: string): string[] =>
  importProblems(RULES, { ...SOURCES, [`packages/app/src/${file}.ts`]: text })

it.each([
  "import { a } from '../high/a.js'",
  "import type { A } from '../high/a.js'",
  "import '../high/a.js'",
  "export * from '../high/a.js'",
  "export type { A } from '../high/a.js'",
  "const load = () => import('../high/a.js')",
  'const load = () => import(`../high/a.js`)',
  "type A = typeof import('../high/a.js')",
])('an import from a higher layer is reported with its line number: %s', (text) => {
  expect(problemsOf('low/a', `// ${'…'.repeat(50)}\n${text}\n\n\n`)).toEqual([
    "packages/app/src/low/a.ts:2: '../high/a.js' is in a higher layer; see scripts/import-rules.mjs",
  ])
})

it('comments, strings and computed specifiers are not counted as imports', () => {
  const text = `// import '../high/a.js'\nconst text = "import('../high/a.js')"\nawait import(text)`
  expect(problemsOf('low/a', text)).toEqual([])
})

it.each([
  ['low/a', './b.js'],
  ['low/a', '@walrus-log/core'],
  ['low/a', 'node:fs'],
  ['low/inner/a', '../a.js'],
  ['side/a', '@walrus-log/lower/internal/a.js'],
  ['high/a', '../low/a.js'],
  ['high/a', '../low/inner/a.js'],
  ['low/main', '../high/a.js'],
  ['low/main', './start.js'],
])('%s may import %s', (file, specifier) => {
  expect(problemsOf(file, `import '${specifier}'`)).toEqual([])
})

it.each([
  ['high/a', '../side/a.js', 'does not list'],
  ['low/a', './main.js', 'higher layer'],
  ['high/a', '../low/main.js', 'higher layer'],
  ['low/a', '@walrus-log/lower', 'does not list'],
  ['low/a', '@walrus-log/upper/internal/a.js', 'not a lower package'],
  ['low/a', '@walrus-log/app', 'not a lower package'],
  ['low/a', '../../../core/src/index.js', 'outside the package'],
  ['low/a', '#app/low/b.js', 'built files'],
  ['low/a', '../new/a.js', 'has no row'],
])('%s may not import %s', (file, specifier, reason) => {
  expect(problemsOf(file, `import '${specifier}'`)).toEqual([expect.stringContaining(reason)])
})

it.each([
  ['low/a', "new URL('./start.js', import.meta.url)", undefined],
  ['high/a', "const paths = ['../../../upper/dist/index.js']", 'outside the package'],
])('no path leads out of a package: %s, %s', (file, text, reason) => {
  expect(problemsOf(file, text)).toEqual(reason === undefined ? [] : [expect.stringContaining(reason)])
})

it('a row in the table cannot permit an import from a higher layer', () => {
  const rules = { ...RULES, app: { ...RULES.app, low: 'high @upper' } }
  const sources = { ...SOURCES, 'packages/app/src/low/a.ts': "import '../high/a.js'\nimport '@walrus-log/upper'" }
  expect(importProblems(rules, sources)).toHaveLength(2)
})

it.each(['app/src/new/a.ts', 'app/src/low/new/a.ts', 'new/src/a.ts'])(
  'a source file without a row in the table is an error: %s',
  (file) => {
    expect(importProblems(RULES, { ...SOURCES, [`packages/${file}`]: '' })).toEqual([
      `packages/${file}: its folder has no row in scripts/import-rules.mjs`,
    ])
  },
)

it('a table entry without a source file is an error', () => {
  const rules = { ...RULES, upper: { '.': '@ap typo', gone: '' } }
  expect(importProblems(rules, SOURCES)).toEqual(
    ['@ap', 'typo', 'gone'].map((name) => `scripts/import-rules.mjs: upper has no source at ${name}`),
  )
})
