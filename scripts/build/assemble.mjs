// The package `walrus-log`, which people install: what the eight packages have built, in one. Their names become paths.

import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join, posix } from 'node:path'

/** Of core and actors the bundles do, and what threads load beside them; their other modules are in these. */
const PROGRAM =
  /^(core\/index\.bundle|actors\/(bundle\/.+|.+\.bundle|runtime\/threads\/(typescript-.+|start-thread|thread-flags))|(ingest|store|kafka|cluster|console|command)\/.+)\.js$|^console\/bundle\/page\.css$/
/** The command has no types, and kafka, the cluster and the console only those of their public API. */
const TYPES =
  /^((core|actors|ingest)\/.+|kafka\/(index|embedded\/(listen-kafka|options))|console\/(index|schema|records\/(find|filter|search|search\.scan|shown)|server\/(handler|listen-types))|cluster\/(index|ingest|schema|client\/cluster(-options)?))\.d\.ts$/
/** @type {Record<string, string>} */
const BUNDLES = { core: 'index.bundle.js', actors: 'bundle/index.js' }
const NAME = /(["'])@walrus-log\/(\w+)(?:\/internal\/([\w./-]+))?\1/g
const SOURCE_MAP = /^\/\/# sourceMappingURL=.*\n?/m

/** Each thread that uses the package loads its entry, so that is what actors begin with, and the code of these comes when they are called. */
const CALLED = `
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
 * Jest runs CommonJS in a context of its own, and cannot require an ES module there. So Node loads the package in the main context,
 * and the test kit is told whose `Date` to replace.
 */
const REQUIRED = `const main = require('node:vm').runInThisContext('globalThis')
if (main === globalThis) module.exports = require('./index.js')
else {
  main[Symbol.for('walrus-log.caller-realm')] = new WeakRef(globalThis)
  module.exports = main.process.getBuiltinModule('node:module').createRequire(__filename)('./index.js')
}
`

/**
 * A module that names what is loaded by computed paths, so that tracers such as `@vercel/nft` ship it. It never runs.
 *
 * @param {string[]} files
 */
function tracedFiles(files) {
  const own = files.filter((file) => PROGRAM.test(file) && !file.includes('command/')).map((file) => `./${file}`)
  const required = ['piscina', 'lz4-wasm-nodejs', '@bokuweb/zstd-wasm', '@node-rs/crc32']
  // A bundler does not follow `require.resolve`, and so meets no addon.
  const lines = [...own, ...required].map((name) => `require.resolve('${name}')`)
  return `${[...lines, ...ADDONS].join('\n')}\n`
}

/** Tracers do not evaluate `process.platform`. */
const ADDONS = ['linux', 'darwin', 'win32']
  .flatMap((platform) => [`${platform}-x64`, `${platform}-arm64`])
  .flatMap((build) => [
    `fs-native-extensions/prebuilds/${build}/fs-native-extensions.node`,
    ...['', '.glibc', '.musl'].map((libc) => `@msgpackr-extract/msgpackr-extract-${build}/node.napi${libc}.node`),
  ])
  .map((file) => `try { require.resolve('${file}') } catch {}`)

/**
 * The file that an import of a package, or of one of its modules, stands for. A module of actors must be an entry of their bundle, or
 * be shipped by itself.
 *
 * @param {string} name
 * @param {string | undefined} module
 */
function programOf(name, module) {
  if (module === undefined) return BUNDLES[name] ?? 'index.js'
  return name === 'actors' && !PROGRAM.test(`actors/${module}`) ? `bundle/${posix.basename(module)}` : module
}

/** The console's entry loads its parts by itself, so it becomes a part of the package's. @param {string} root */
function consoleEntry(root) {
  return readFileSync(join(root, 'packages/console/dist/index.js'), 'utf8')
    .replace(SOURCE_MAP, '')
    .replace(/^(\/\*\*[\s\S]*?\*\/|\/\/.*)\n/gm, '')
    .replaceAll("'./", "'./console/")
    .replace("'@walrus-log/actors'", "'./actors/bundle/shared.js'")
}

/** A member's comment and declaration. tsc indents the inner lines of a declaration, so it ends at the first `;` of its own level. */
const INTERNAL_MEMBER = /^( +)\/\*\*(?:(?!\*\/)[\s\S])*@internal\b[\s\S]*?\*\/\n((?:.*\n)*?\1\S.*;\n)/gm

/**
 * Removes the `@internal` members, which the packages need to compile against each other. Whole types were released and so must stay,
 * and become deprecated. A class keeps a constructor, or it would get a public one without parameters.
 *
 * @param {string} declarations
 */
export function publicTypes(declarations) {
  return declarations
    .replace(INTERNAL_MEMBER, (_, indent, member) =>
      /^ +constructor\(/.test(member) ? `${indent}protected constructor();\n` : '',
    )
    .replaceAll('@internal', '@deprecated Internal to walrus-log, and may change in any release.')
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
    // Both kinds of modules share one library, and its types. These are declared for CommonJS, to which TypeScript before 5.8 refuses others.
    ['types/package.json', '{ "type": "commonjs" }\n'],
    [
      'types/index.d.ts',
      ['actors', 'kafka', 'cluster', 'console'].map((name) => `export * from './${name}/index.js'\n`).join(''),
    ],
    ['index.d.ts', "export * from './types/index.js'\n"],
    ['index.js', library.replace(SOURCE_MAP, '').replaceAll('"./', '"./actors/bundle/') + CALLED + consoleEntry(root)],
    // Released scripts and service files may name the command by this path.
    ['cluster/command/main.js', "#!/usr/bin/env node\nimport '../../command/main.js'\n"],
    ['index.cjs', REQUIRED],
  ])
  /** By imported module: a module that imports it. @type {Map<string, string>} */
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
        const file = kind === 'types' ? `types/${name}/${module ?? 'index.js'}` : `${name}/${programOf(name, module)}`
        if (kind === 'program') importers.set(file, target)
        const entry = posix.relative(posix.dirname(target), file)
        return quote + (entry.startsWith('.') ? entry : `./${entry}`) + quote
      }),
    )
  }
  for (const [file, importer] of importers)
    if (!files.has(file))
      throw new Error(`${importer} imports ${file}, which the package lacks; see SHARING in scripts/build/bundle.mjs`)
  files.set('traced.cjs', tracedFiles([...files.keys()]))
  mkdirSync(dist, { recursive: true })
  for (const entry of readdirSync(dist, { recursive: true, withFileTypes: true })) {
    const file = join(entry.parentPath, entry.name)
    if (entry.isFile() && !files.has(posix.relative(dist, file))) rmSync(file)
  }
  for (const [file, text] of files) {
    const path = join(dist, file)
    // Tests and processes may be running on it.
    if (existsSync(path) && readFileSync(path, 'utf8') === text) continue
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, text)
  }
}
