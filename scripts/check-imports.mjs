// Checks the imports of all packages' sources against the table in import-rules.mjs.

import { readdirSync, readFileSync } from 'node:fs'
import { join, posix, sep } from 'node:path'
import { parseSync, Visitor } from 'rolldown/utils'

/** @typedef {Record<string, Record<string, string>>} ImportRules The allowed imports, by package and then by folder or file. */
/** @typedef {{ rank: number, allowed: string[] }} Row */

const TABLE = 'scripts/import-rules.mjs'
const OUTSIDE = "is outside the package's sources; import a package by its name"
const SOURCE_FILE = /^packages\/([^/]+)\/src\/(.+)$/
const RELATIVE_MODULE = /^\.\.?\/.*\.[cm]?js$/
const PACKAGE_ENTRY = /^@/
const OUR_PACKAGE = /^@walrus-log\/([^/]+)/

/** The text of each source file, by its path from the root. @param {string} root */
export function readSources(root) {
  const files = readdirSync(join(root, 'packages'), { withFileTypes: true })
    .filter((entry) => entry.isDirectory())
    .flatMap(({ name }) => {
      const paths = readdirSync(join(root, 'packages', name, 'src'), { recursive: true, encoding: 'utf8' })
      return paths.map((path) => `packages/${name}/src/${path.replaceAll(sep, '/')}`)
    })
    .filter((file) => /\.[cm]?[jt]s$/.test(file))
  return Object.fromEntries(files.sort().map((file) => [file, readFileSync(join(root, file), 'utf8')]))
}

/**
 * Returns one line for each forbidden import, each source file without a row, and each table entry without a source file.
 * @param {ImportRules} rules
 * @param {Record<string, string>} sources
 */
export function importProblems(rules, sources) {
  const tables = new Map(Object.entries(rules).map(([name, rows]) => [name, rowsOf(rows)]))
  const packages = [...tables.keys()]
  const problems = unknownNames(tables, Object.keys(sources))
  for (const [file, text] of Object.entries(sources)) {
    const [, name = '', path = ''] = SOURCE_FILE.exec(file) ?? []
    const rows = tables.get(name)
    const row = rows && rowOf(rows, path)
    if (!rows || !row) {
      problems.push(`${file}: its folder has no row in ${TABLE}`)
      continue
    }
    for (const { kind, specifier, line } of importsOf(file, text)) {
      let reason
      if (kind === 'path') reason = targetOf(path, specifier).startsWith('../') && OUTSIDE
      else if (specifier.startsWith('.')) reason = whyNotFile(rows, row, path, specifier)
      else reason = whyNotModule(packages, name, row, specifier)
      if (reason) problems.push(`${file}:${line}: '${specifier}' ${reason}`)
    }
  }
  return problems
}

/** @param {string} path @param {string} specifier */
const targetOf = (path, specifier) => posix.join(posix.dirname(path), specifier).replace(/\.js$/, '.ts')

/** @param {Map<string, Row>} rows @param {Row} row @param {string} path @param {string} specifier */
function whyNotFile(rows, row, path, specifier) {
  const target = targetOf(path, specifier)
  if (target.startsWith('../')) return OUTSIDE
  const targetRow = rowOf(rows, target)
  if (!targetRow) return `has no row in ${TABLE}`
  if (targetRow.rank > row.rank) return `is in a higher layer; see ${TABLE}`
  const folder = posix.dirname(target)
  const isAllowed = row.allowed.some((pattern) => pattern === target || matches(pattern, folder))
  if (isAllowed || folder === posix.dirname(path)) return undefined
  return `is in ${folder}, which this file's row in ${TABLE} does not list`
}

/** @param {string[]} packages @param {string} name @param {Row} row @param {string} specifier */
function whyNotModule(packages, name, row, specifier) {
  if (specifier.startsWith('#')) return 'refers to built files, which only tests may import; use a relative path'
  const target = OUR_PACKAGE.exec(specifier)?.[1]
  if (target === undefined) return undefined
  if (!packages.slice(0, packages.indexOf(name)).includes(target)) return `is not a lower package; see ${TABLE}`
  if (target === 'core' || row.allowed.includes(`@${target}`)) return undefined
  return `is a package that this file's row in ${TABLE} does not list`
}

/** @param {Map<string, Map<string, Row>>} tables @param {string[]} files */
function unknownNames(tables, files) {
  const known = new Set(files.flatMap((file) => [file, posix.dirname(file)]))
  return [...tables].flatMap(([name, rows]) => {
    const names = new Set([...rows].flatMap(([key, { allowed }]) => [key, ...allowed]))
    /** @param {string} each */
    const isKnown = (each) =>
      PACKAGE_ENTRY.test(each)
        ? tables.has(each.replace(PACKAGE_ENTRY, ''))
        : known.has(posix.join('packages', name, 'src', each.replace(/\/?\*\*$/, '')))
    return [...names]
      .filter((each) => each !== '**' && !isKnown(each))
      .map((each) => `${TABLE}: ${name} has no source at ${each}`)
  })
}

/** @param {Record<string, string>} rows @returns {Map<string, Row>} */
function rowsOf(rows) {
  return new Map(
    Object.entries(rows).flatMap(([keys, allowed], rank) =>
      expand(keys).map((key) => [key, { rank, allowed: expand(allowed) }]),
    ),
  )
}

/** @param {Map<string, Row>} rows @param {string} path */
const rowOf = (rows, path) => rows.get(path) ?? rows.get(posix.dirname(path))

/** @param {string} pattern @param {string} folder */
const matches = (pattern, folder) =>
  pattern.endsWith('**') ? `${folder}/`.startsWith(pattern.slice(0, -2)) : pattern === folder

/** Expands `a b/{c,d}` to `a`, `b/c` and `b/d`. @param {string} text */
function expand(text) {
  return (text.match(/\S+/g) ?? []).flatMap((word) => {
    const [, before, choices, after] = /^(.*)\{(.+)\}(.*)$/.exec(word) ?? []
    return choices ? choices.split(',').map((choice) => before + choice + after) : [word]
  })
}

/**
 * Static, type-only and dynamic imports, re-exports, and other strings that are relative paths of modules. A computed
 * specifier is left out.
 * @param {string} file
 * @param {string} text
 */
function importsOf(file, text) {
  const { program, errors } = parseSync(file, text)
  if (errors.length > 0) throw new Error(`${file}: ${errors[0].message}`)
  // By position, because the visitor meets an import's specifier again as a string.
  /** @type {Map<number, { kind: string, specifier: string, line: number }>} */
  const imports = new Map()
  /** @param {'import' | 'path'} kind @param {string} specifier @param {number} at */
  const note = (kind, specifier, at) => {
    if (!imports.has(at)) imports.set(at, { kind, specifier, line: text.slice(0, at).split('\n').length })
  }
  /** @param {{ source: import('rolldown/utils').ESTree.Expression | null }} node */
  const add = ({ source }) => {
    const isPlainTemplate = source?.type === 'TemplateLiteral' && source.expressions.length === 0
    const specifier = isPlainTemplate ? source.quasis[0].value.cooked : source?.type === 'Literal' && source.value
    if (source && typeof specifier === 'string') note('import', specifier, source.start)
  }
  new Visitor({
    ImportDeclaration: add,
    ImportExpression: add,
    TSImportType: add,
    ExportAllDeclaration: add,
    ExportNamedDeclaration: add,
    Literal({ value, start }) {
      if (typeof value === 'string' && RELATIVE_MODULE.test(value)) note('path', value, start)
    },
  }).visit(program)
  return imports.values()
}
