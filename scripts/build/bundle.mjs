// Bundles modules into a few files, because a hundred separate modules take five times the load time and memory in every thread. It bundles
// core, the entry points of the log's own threads (see packages/actors/src/runtime/threads/bundle.ts), and actors together with the threads
// that load user modules, which must share its classes.

import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'

const CORE = 'core/dist/index.js'
const THREADS = [
  'actors/dist/log/write/segment-writer.actor.js',
  'actors/dist/log/commit/sync.actor.js',
  'actors/dist/log/commit/store-link.js',
  'actors/dist/log/forward/forwarding.actor.js',
  'actors/dist/log/pool/tasks.js',
]
/**
 * Entry points that share chunks: the package's main entry, the threads that load user modules, and the modules that other packages import.
 * Each of the last also needs an entry in the `exports` of packages/actors/package.json, so that a checkout loads its bundle too.
 */
const CHUNKED_ENTRIES = [
  'index.js',
  'walrus/system-thread.js',
  'log/read/scan-task.js',
  'entities/runner.actor.js',
  'walrus/job.actor.js',
  'log/host/services/queues.actor.js',
  'log/schedule/scheduler.js',
  'log/common/schedule.js',
  'log/queue/service/queue-services.js',
  'log/common/queue.js',
  'log/common/queue-stats.js',
  'log/common/relay.js',
  'log/common/relayed-messages.js',
  'log/transaction/coordinator.js',
  'log/transaction/closed-batches.js',
  'log/host/event-warnings.js',
  'log/record-parts.js',
  'runtime/async-context.js',
  'runtime/schema.js',
  'log/raw/raw-log.js',
  'log/raw/served-log.js',
  'log/common/errors.js',
  'log/groups/kafka-group-client.js',
]
/** This thread's bundle contains only modules of its own package. Bundling lets a new process serve Kafka clients sooner. */
const KAFKA_THREAD = 'kafka/dist/embedded/listener.worker.js'
/**
 * The chunks of actors that `Walrus.open` needs, each with the modules whose imports it takes. A module belongs to the first chunk that
 * reaches it. Without these groups it would load twenty files, and Node takes 1 to 2 ms to find, read and link each.
 */
const CHUNKS = {
  // Everything that the main entry loads eagerly, and what an actor thread adds to that.
  main: ['index.js', 'walrus/lazy-walrus.js'],
  // What a scan thread, an actor system without a log, or a node needs too.
  common: [
    'system/system-host.js',
    'system/system-options.js',
    'log/host/event-warnings.js',
    'log/pool/task-pool.js',
    'log/read/batch.js',
    'log/read/control-records.js',
    'log/read/gap.js',
    'log/common/errors.js',
    'log/common/file-system.js',
    'log/common/schedule.js',
  ],
  // What the Kafka listener's thread needs too.
  'log-client': [
    'log/client/log-client.js',
    'log/client/topic-updates.js',
    'log/groups/group-client.js',
    'log/host/attach/host-connection.js',
    'log/host/attach/log-handle.js',
    'log/pool/reader-pool.js',
    'log/common/store-options.js',
  ],
  'open-walrus': ['walrus/open-walrus.js'],
  hosting: ['walrus/hosting.js', 'log/whole-log.js'],
}
/**
 * Core is split into parts, so that a thread compiles only what it may run. Each part exports what these chunks of actors import from core,
 * and all that the parts before it export. `index.bundle.js` exports everything, and shares its modules with the parts.
 */
const CORE_PARTS = {
  base: ['main', 'common'],
  client: ['log-client', 'open-walrus', 'hosting'],
  writer: ['inline-hosting'],
}
/** The files of core's bundle, relative to its `dist`. */
export const CORE_BUNDLE = /^\w+\.bundle\.js(\.map)?$/
const CORE_IMPORT = /^import \{([^}]*)\} from "@walrus-log\/core";$/m
/** The folder in `dist` that holds the chunked entry points and their chunks. */
export const BUNDLE_FOLDER = 'bundle'
/** Use comlink's ES module. Node would pick the CommonJS build, and every thread would have to load the CommonJS export parser. */
const MODULES = { comlink: 'comlink/dist/esm/comlink.mjs' }
/** Modules that are bundled with the third-party library they import. The bundle of `source` replaces the compiler's output in `file`. */
const WITH_LIBRARY = [
  { source: 'actors/src/runtime/schema.ts', file: 'actors/dist/runtime/schema.js', library: 'zod' },
  { source: 'ingest/src/schema.ts', file: 'ingest/dist/schema.js', library: 'zod' },
  { source: 'console/src/schema.ts', file: 'console/dist/schema.js', library: 'zod' },
  { source: 'cluster/src/schema.ts', file: 'cluster/dist/schema.js', library: 'zod' },
  {
    source: 'actors/src/runtime/messages/packr.ts',
    file: 'actors/dist/runtime/messages/packr.js',
    library: 'msgpackr',
  },
  { source: 'cluster/src/packr.ts', file: 'cluster/dist/packr.js', library: 'msgpackr' },
]
/** Strips JSDoc, since every thread keeps the source text in memory. @type {import('rolldown').OutputOptions} */
const FORMAT = { format: 'esm', comments: { jsdoc: false } }
/** Both patterns are tested against import specifiers and against resolved paths. */
const OWN = /^([./]|[a-z]:[\\/]|@walrus-log\/)/i
const SAME_PACKAGE = /^([./]|[a-z]:[\\/])/i
const RELATIVE_URL = /new URL\('(\.[^']+)', import\.meta\.url\)/g
/** Matches a dynamic import of a user module. It gets a comment that tells webpack and Turbopack to leave it alone. */
const USER_IMPORT = /\bimport\((?=[\w`])/g
/** The start of the comment that names each module of a bundle. Hundreds of modules repeat it. */
const MODULE_FOLDER = /^\/\/ packages\/\w+\/dist\//gm
/** Also matches string literals that mention `import.meta.url`, so that they can be skipped. */
const TEXT_OR_URL = /"(\\.|[^"\n\\])*import\.meta\.url(\\.|[^"\n\\])*"|import\.meta\.url/g

/** @typedef {{ part: string, names: string[] }[]} CoreParts */

/** @param {string} file */
const changedMs = (file) => (existsSync(file) ? statSync(file).mtimeMs : 0)

/**
 * A plugin that makes `import.meta.url` refer to each module's original location, because modules locate addons, threads and other packages
 * relative to it. Core is resolved by name, since the package manager decides where it is installed. URLs of thread entries in `inputs` are
 * redirected to their bundles. `String` stops webpack from recognizing the URLs and copying each file.
 *
 * @param {string} folder
 * @param {string} core
 * @param {string[]} [inputs]
 */
const keepModuleUrls = (folder, core, inputs = []) => ({
  name: 'keep-module-urls',
  /** @param {string} source @param {string} id */
  transform(source, id) {
    if (!source.includes('import.meta.url')) return null
    const code = source.replace(RELATIVE_URL, (found, file) =>
      inputs.includes(join(dirname(id), file)) ? `new URL('./${basename(file)}', String(import.meta['url']))` : found,
    )
    const isInCore = folder !== core && !relative(core, id).startsWith('..')
    const originalPath = JSON.stringify(relative(isInCore ? core : folder, id).replaceAll('\\', '/'))
    const from = isInCore ? 'import.meta.resolve("@walrus-log/core")' : 'import.meta.url'
    const own = `new URL(${originalPath}, String(${from})).href`
    return { code: code.replace(TEXT_OR_URL, (found) => (found === 'import.meta.url' ? own : found)), map: null }
  },
})

/**
 * Writes atomically. A partial file would be newer than its sources, and would be considered up to date.
 *
 * @param {string} file
 * @param {string | Uint8Array} content
 */
function publish(file, content) {
  const unfinished = `${file}.${process.pid}`
  writeFileSync(unfinished, content)
  renameSync(unfinished, file)
}

/**
 * Escapes non-ASCII characters. A single character beyond Latin-1 doubles the memory that V8 uses for the source text.
 *
 * @param {string} code
 */
const escaped = (code) =>
  code.replace(/[^\0-\x7f]/g, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`)

/**
 * Zod and the bundler's runtime iterate with `for … in`, which also visits properties that an application has added to `Object.prototype`.
 * This patches those loops to skip them.
 *
 * @param {string} code
 */
const skipInheritedKeys = (code) =>
  code.replace(
    /for \((?:const|var) (\w+) in (\w+)\) /g,
    '$&if ($1 in Object.prototype && !Object.hasOwn($2, $1)) continue; else ',
  )

/**
 * msgpackr reads strings of more than 64 bytes with a `TextDecoder`, which by default drops a leading byte order mark.
 *
 * @param {string} code
 */
const keepingByteOrderMarks = (code) =>
  code.replaceAll('new TextDecoder()', 'new TextDecoder("utf-8", { ignoreBOM: true })')

/**
 * @param {string} folder
 * @param {import('rolldown').RolldownOutput['output']} output
 * @param {(code: string) => string} [change] must keep the lines where they are, because of the source map
 */
function publishAll(folder, output, change = (code) => code) {
  for (const part of output) {
    const isRuntime = part.fileName === 'rolldown-runtime.js'
    if (part.type === 'chunk') {
      const code = change(part.code).replace(MODULE_FOLDER, '// ').replace(USER_IMPORT, '$&/* webpackIgnore: true */ ')
      publish(join(folder, part.fileName), escaped(isRuntime ? skipInheritedKeys(code) : code))
    } else publish(join(folder, part.fileName), part.source)
  }
}

/**
 * Bundles from the source, because the compiler's output may already have been replaced by a bundle of an older library version.
 * Includes the library's license text, as the license requires.
 *
 * @param {typeof import('rolldown').rolldown} rolldown
 * @param {string} packages
 * @param {(typeof WITH_LIBRARY)[number]} module
 */
async function bundleLibrary(rolldown, packages, { source, file, library }) {
  // The 'browser' condition selects msgpackr's plain pack and unpack modules, into which its native addon can be injected.
  const resolve = { conditionNames: ['browser', 'import'] }
  const made = await rolldown({ input: join(packages, source), platform: 'node', resolve, logLevel: 'warn' })
  const license = readFileSync(join(packages, 'actors/node_modules', library, 'LICENSE'), 'utf8')
  const { output } = await made.generate({ ...FORMAT, codeSplitting: false, banner: `/*! ${library}\n${license}*/` })
  publish(join(packages, file), escaped(keepingByteOrderMarks(skipInheritedKeys(output[0].code))))
  await made.close()
}

/** The names that a chunk imports from core. @param {string} code */
const coreImportsOf = (code) => CORE_IMPORT.exec(code)?.[1].match(/(?<=^ |, )[\w$]+/g) ?? []

/**
 * The names that each part of core exports.
 *
 * @param {import('rolldown').RolldownOutput['output']} actors
 * @returns {CoreParts}
 */
function corePartsOf(actors) {
  /** @type {Set<string>} */
  const names = new Set()
  return Object.entries(CORE_PARTS).map(([part, chunks]) => {
    for (const chunk of actors)
      if (chunk.type === 'chunk' && chunks.includes(chunk.name))
        for (const name of coreImportsOf(chunk.code)) names.add(name)
    return { part, names: [...names] }
  })
}

/** Makes a chunk import the smallest part of core that has all it needs. @param {string} code @param {CoreParts} parts */
function importingCorePart(code, parts) {
  const wanted = coreImportsOf(code)
  const found = parts.find(({ names }) => wanted.every((name) => names.includes(name)))
  return found
    ? code.replace(CORE_IMPORT, `import {$1} from "@walrus-log/core/internal/${found.part}.bundle.js";`)
    : code
}

/**
 * @param {typeof import('rolldown').rolldown} rolldown
 * @param {string} packages
 * @param {CoreParts} parts
 */
async function bundleCore(rolldown, packages, parts) {
  const folder = dirname(join(packages, CORE))
  // The entries exist only in memory. If core's own were one, every part would depend on all of core. Each imports the one before it, so
  // that a module is bundled into the first part that needs it.
  /** @type {Map<string, string>} */
  const entries = new Map()
  for (const { part, names } of [...parts, { part: 'index', names: undefined }]) {
    const earlier = [...entries.keys()].slice(-1).map((id) => `import ${JSON.stringify(id)}`)
    const own = `export ${names === undefined ? '*' : `{ ${names.join()} }`} from './index.js'`
    entries.set(join(folder, `${part}.mjs`), [own, ...earlier].join('\n'))
  }
  const inMemory = {
    name: 'core-parts',
    resolveId: (/** @type {string} */ id) => (entries.has(id) ? { id, moduleSideEffects: true } : null),
    load: (/** @type {string} */ id) => entries.get(id),
  }
  const made = await rolldown({
    input: [...entries.keys()],
    platform: 'node',
    external: (id) => !OWN.test(id),
    // A part holds its modules itself, and exports to the later parts what they need of them.
    preserveEntrySignatures: 'allow-extension',
    plugins: [inMemory, keepModuleUrls(folder, folder)],
    logLevel: 'warn',
  })
  const { output } = await made.generate({
    dir: folder,
    ...FORMAT,
    entryFileNames: '[name].bundle.js',
    chunkFileNames: '[name].bundle.js',
    minifyInternalExports: false,
    sourcemap: true,
  })
  publishAll(folder, output)
  removeOthers(folder, CORE_BUNDLE, output)
  await made.close()
}

/**
 * Removes the chunks of earlier builds.
 *
 * @param {string} folder
 * @param {RegExp} pattern
 * @param {import('rolldown').RolldownOutput['output']} output
 */
function removeOthers(folder, pattern, output) {
  const names = output.map(({ fileName }) => fileName)
  const others = readdirSync(folder).filter((name) => pattern.test(name) && !names.includes(name))
  for (const name of others) rmSync(join(folder, name), { force: true })
}

/**
 * Bundles actors into a few chunks, and core into the parts that they need, without duplicating code. Lazily loaded modules stay in separate chunks.
 *
 * @param {typeof import('rolldown').rolldown} rolldown
 * @param {string} packages
 */
async function bundleActors(rolldown, packages) {
  const dist = join(packages, 'actors/dist')
  const folder = join(dist, BUNDLE_FOLDER)
  const inputs = CHUNKED_ENTRIES.map((entry) => join(dist, entry))
  const made = await rolldown({
    input: inputs,
    platform: 'node',
    external: (id) => !SAME_PACKAGE.test(id),
    // Without this setting, one thread could import common code from another thread's entry point, and thereby run that entry point.
    preserveEntrySignatures: 'strict',
    plugins: [keepModuleUrls(folder, join(packages, 'core/dist'), inputs)],
    logLevel: 'warn',
  })
  const { output } = await made.generate({
    dir: folder,
    ...FORMAT,
    entryFileNames: '[name].js',
    chunkFileNames: '[name].js',
    // Minified names change between builds, so a process that keeps running during an upgrade could import the wrong function.
    minifyInternalExports: false,
    paths: MODULES,
    codeSplitting: {
      groups: Object.entries(CHUNKS).map(([name, modules], index, all) => ({
        name,
        priority: all.length - index,
        test: (id) => modules.some((module) => id === join(dist, module)),
      })),
    },
    sourcemap: true,
  })
  const parts = corePartsOf(output)
  await bundleCore(rolldown, packages, parts)
  mkdirSync(folder, { recursive: true })
  publishAll(folder, output, (code) => importingCorePart(code, parts))
  removeOthers(folder, /\.(js|map)$/, output)
  await made.close()
}

/** The libraries bundled into the console's page. Their licenses are included with the code. */
const PAGE_LIBRARIES = ['preact', 'uplot', '@dagrejs/dagre']

/** Bundles the console's page into one script and one style sheet. @param {string} folder the console package */
async function bundlePage(folder) {
  const [page, target] = [join(folder, 'page'), join(folder, 'dist', BUNDLE_FOLDER)]
  const sources = readdirSync(page, { recursive: true, encoding: 'utf8' }).map((name) => join(page, name))
  const sourcesMs = Math.max(
    ...[...sources, join(folder, 'package.json'), fileURLToPath(import.meta.url)].map(changedMs),
  )
  if (changedMs(join(target, 'page.js')) > sourcesMs) return
  const { rolldown } = await import('rolldown')
  const read = (/** @type {string[]} */ ...path) => readFileSync(join(folder, ...path), 'utf8')
  const licences = PAGE_LIBRARIES.map((name) => `/*! ${name}\n${read('node_modules', name, 'LICENSE')}*/\n`)
  const made = await rolldown({
    input: join(page, 'main.tsx'),
    platform: 'browser',
    tsconfig: join(page, 'tsconfig.json'),
    logLevel: 'warn',
  })
  const { output } = await made.generate({ format: 'esm', minify: true })
  await made.close()
  mkdirSync(target, { recursive: true })
  publish(
    join(target, 'page.css'),
    read('node_modules/uplot/dist/uPlot.min.css') + read('page/page.css') + read('page/forms.css'),
  )
  publish(join(target, 'page.js'), licences.join('') + output[0].code)
}

/** @param {string} root */
export async function bundle(root) {
  const packages = join(root, 'packages')
  await bundlePage(join(packages, 'console'))
  const sources = ['core', 'actors', 'ingest', 'kafka', 'cluster', 'console'].map((name) =>
    join(packages, name, 'dist/.tsbuildinfo'),
  )
  const sourcesMs = Math.max(...[...sources, fileURLToPath(import.meta.url)].map(changedMs))
  const files = [...THREADS, KAFKA_THREAD].map((entry) => join(packages, entry))
  const outputOf = (/** @type {string} */ file) => file.replace(/\.js$/, '.bundle.js')
  const coreFiles = [...Object.keys(CORE_PARTS), 'index'].map((part) => `core/dist/${part}.bundle.js`)
  const others = [...WITH_LIBRARY.map(({ file }) => file), ...coreFiles, `actors/dist/${BUNDLE_FOLDER}/index.js`].map(
    (file) => join(packages, file),
  )
  if ([...others, ...files.map(outputOf)].every((file) => changedMs(file) > sourcesMs)) return
  const { rolldown } = await import('rolldown')
  for (const module of WITH_LIBRARY) await bundleLibrary(rolldown, packages, module)
  await bundleActors(rolldown, packages)
  for (const input of files) {
    const made = await rolldown({
      input,
      platform: 'node',
      external: (id) => !(input === join(packages, KAFKA_THREAD) ? SAME_PACKAGE : OWN).test(id),
      // Use core's modules rather than its bundle, or each thread would include all of core.
      resolve: { alias: { '@walrus-log/core': join(packages, CORE) } },
      plugins: [keepModuleUrls(dirname(input), join(packages, 'core/dist'))],
      logLevel: 'warn',
    })
    const file = outputOf(input)
    const { output } = await made.generate({ ...FORMAT, file, codeSplitting: false, sourcemap: true })
    publishAll(dirname(file), output)
    await made.close()
  }
}
