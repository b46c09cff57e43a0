// Assembles the published `walrus-log` package from the build output of the eight packages. Imports by package name become relative paths.

import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join, posix, relative } from 'node:path'

/** The code to ship. For core and actors, only the bundles and the few files that threads load separately are needed. */
const PROGRAM =
  /^(core\/[^/]+\.bundle|actors\/(bundle\/.+|.+\.bundle|runtime\/threads\/(typescript-.+|start-thread|thread-flags))|(ingest|store|kafka|cluster|console|command)\/.+)\.js$|^console\/bundle\/page\.css$/
/** The type declarations to ship. The command package has none; kafka, cluster and console ship only those of their public API. */
const TYPES =
  /^((core|actors|ingest)\/.+|kafka\/(index|embedded\/(listen-kafka|options))|console\/(index|decode-types|schema|records\/(coverage|find|filter|search|search\.scan|shown)|server\/(handler|listen-types))|cluster\/(index|ingest|schema|client\/cluster(-options)?))\.d\.ts$/
/** @type {Record<string, string>} */
const BUNDLES = { core: 'index.bundle.js', actors: 'bundle/index.js' }
const NAME = /(["'])@walrus-log\/(\w+)(?:\/internal\/([\w./-]+))?\1/g
const SOURCE_MAP = /^\/\/# sourceMappingURL=.*\n?/m

/** These functions load their code lazily, because every thread that uses the package loads its entry point. */
const LAZY_EXPORTS = `
globalThis[Symbol.for('walrus-log.cluster-backup')] = new URL('./cluster/client/backup-task.js', import.meta.url).href

// Never true. A tracer follows the import.
if (globalThis[Symbol.for('walrus-log.traced')]) import('./traced.cjs')

export const Cluster = {
  async connect(addresses, options) {
    const cluster = await import('./cluster/index.js')
    return cluster.Cluster.connect(addresses, options)
  },
  async join(options) {
    const cluster = await import('./cluster/index.js')
    return cluster.Cluster.join(options)
  },
}

export async function ingest(options, hooks) {
  const cluster = await import('./cluster/index.js')
  return cluster.ingest(options, hooks)
}

export async function listenKafka(walrus, options) {
  const kafka = await import('./kafka/index.js')
  return kafka.listenKafka(walrus, options)
}
`

/**
 * Jest runs CommonJS in its own context, where it cannot require an ES module. This entry therefore loads the package in the main context,
 * and tells the test kit which context's `Date` to replace.
 */
const COMMONJS_ENTRY = `const main = require('node:vm').runInThisContext('globalThis')
if (main === globalThis) module.exports = require('./index.js')
else {
  main[Symbol.for('walrus-log.caller-realm')] = new WeakRef(globalThis)
  module.exports = main.process.getBuiltinModule('node:module').createRequire(__filename)('./index.js')
}
`

/**
 * Generates a module that lists the files loaded by computed paths, so that tracers such as `@vercel/nft` ship them. It never runs.
 *
 * @param {string[]} files
 */
function tracedFiles(files) {
  const own = files.filter((file) => PROGRAM.test(file) && !file.includes('command/')).map((file) => `./${file}`)
  const required = ['piscina', 'lz4-wasm-nodejs', '@bokuweb/zstd-wasm', '@node-rs/crc32']
  // Use `require.resolve`, which bundlers do not follow, so that they never try to bundle a native addon.
  const lines = [...own, ...required].map((name) => `require.resolve('${name}')`)
  return `${[...lines, ...ADDONS].join('\n')}\n`
}

/** The addons of all platforms are listed, because tracers do not evaluate `process.platform`. */
const ADDONS = ['linux', 'darwin', 'win32']
  .flatMap((platform) => [`${platform}-x64`, `${platform}-arm64`])
  .flatMap((build) => [
    `fs-native-extensions/prebuilds/${build}/fs-native-extensions.node`,
    ...['', '.glibc', '.musl'].map((libc) => `@msgpackr-extract/msgpackr-extract-${build}/node.napi${libc}.node`),
  ])
  .map((file) => `try { require.resolve('${file}') } catch {}`)

/**
 * Resolves an import of a package, or of one of its modules, to a shipped file. An actors module must either be a bundle entry or be
 * shipped separately.
 *
 * @param {string} name
 * @param {string | undefined} module
 */
function shippedFileOf(name, module) {
  if (module === undefined) return BUNDLES[name] ?? 'index.js'
  return name === 'actors' && !PROGRAM.test(`actors/${module}`) ? `bundle/${posix.basename(module)}` : module
}

/** The console's entry already loads its parts lazily, so it is inlined into the package's entry. @param {string} root */
function consoleEntry(root) {
  return readFileSync(join(root, 'packages/console/dist/index.js'), 'utf8')
    .replace(SOURCE_MAP, '')
    .replace(/^(\/\*\*[\s\S]*?\*\/|\/\/.*)\n/gm, '')
    .replaceAll("'./", "'./console/")
    .replace("'@walrus-log/core'", "'./core/base.bundle.js'")
}

/** Matches a member's comment and declaration. tsc indents continuation lines, so a declaration ends at the first `;` at its own level. */
const INTERNAL_MEMBER = /^( +)\/\*\*(?:(?!\*\/)[\s\S])*@internal\b(?! @released)[\s\S]*?\*\/\n((?:.*\n)*?\1\S.*;\n)/gm

/**
 * Removes the `@internal` members, which the packages need only to compile against each other. Internal types, and members that are also
 * tagged `@released`, must stay, and are marked deprecated. An internal constructor becomes protected, or the class would get a public default one.
 *
 * @param {string} declarations
 */
export function publicTypes(declarations) {
  return declarations
    .replace(INTERNAL_MEMBER, (_, indent, member) =>
      /^ +constructor\(/.test(member) ? `${indent}protected constructor();\n` : '',
    )
    .replace(/@internal( @released)?/g, '@deprecated Internal to walrus-log, and may change in any release.')
}

/** @param {string} packages */
function* built(packages) {
  for (const name of ['core', 'actors', 'ingest', 'store', 'kafka', 'cluster', 'console', 'command']) {
    const dist = join(packages, name, 'dist')
    for (const file of readdirSync(dist, { recursive: true, encoding: 'utf8' })) {
      yield { file: posix.join(name, file.replaceAll('\\', '/')), path: join(dist, file) }
    }
  }
}

/** @param {string} root */
export function assemble(root) {
  const dist = join(root, 'dist')
  const library = readFileSync(join(root, 'packages/actors/dist/bundle/index.js'), 'utf8')
  /** @type {Map<string, string>} */
  const files = new Map([
    // ESM and CommonJS share one library and one set of types. The types are CommonJS, as TypeScript before 5.8 cannot require ESM types.
    ['types/package.json', '{ "type": "commonjs" }\n'],
    [
      'types/index.d.ts',
      ['actors', 'kafka', 'cluster', 'console'].map((name) => `export * from './${name}/index.js'\n`).join(''),
    ],
    ['index.d.ts', "export * from './types/index.js'\n"],
    [
      'index.js',
      library.replace(SOURCE_MAP, '').replaceAll('"./', '"./actors/bundle/') + LAZY_EXPORTS + consoleEntry(root),
    ],
    // Existing scripts and service files may refer to the command by this path.
    ['cluster/command/main.js', "#!/usr/bin/env node\nimport '../../command/main.js'\n"],
    ['index.cjs', COMMONJS_ENTRY],
  ])
  /** Maps each imported module to one of its importers. @type {Map<string, string>} */
  const importers = new Map()
  for (const { file, path } of built(join(root, 'packages'))) {
    const kind = PROGRAM.test(file) ? 'program' : TYPES.test(file) ? 'types' : undefined
    if (kind === undefined) continue
    const target = kind === 'types' ? `types/${file}` : file
    const source = readFileSync(path, 'utf8').replace(SOURCE_MAP, '')
    const text = kind === 'types' ? publicTypes(source) : source
    files.set(
      target,
      text.replace(NAME, (_, quote, name, module) => {
        const file =
          kind === 'types' ? `types/${name}/${module ?? 'index.js'}` : `${name}/${shippedFileOf(name, module)}`
        if (kind === 'program') importers.set(file, target)
        const entry = posix.relative(posix.dirname(target), file)
        return quote + (entry.startsWith('.') ? entry : `./${entry}`) + quote
      }),
    )
  }
  for (const [file, importer] of importers)
    if (!files.has(file))
      throw new Error(
        `${importer} imports ${file}, which is not shipped; see CHUNKED_ENTRIES in scripts/build/bundle.mjs`,
      )
  files.set('traced.cjs', tracedFiles([...files.keys()]))
  mkdirSync(dist, { recursive: true })
  for (const entry of readdirSync(dist, { recursive: true, withFileTypes: true })) {
    const file = join(entry.parentPath, entry.name)
    if (entry.isFile() && !files.has(relative(dist, file).replaceAll('\\', '/'))) rmSync(file)
  }
  for (const [file, text] of files) {
    const path = join(dist, file)
    // Leave unchanged files alone, since running tests and processes may be using them.
    if (existsSync(path) && readFileSync(path, 'utf8') === text) continue
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, text)
  }
}
