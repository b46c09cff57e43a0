// Puts what many modules make up into few files, since a hundred modules take five times as long to load, and as much memory, in each
// thread anew: core, which is what its package's name stands for; what the log's own threads begin with (see
// packages/actors/src/runtime/threads/bundle.ts); and actors, with the threads that load modules of the user's, which share its classes with them.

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
/** What the package's name stands for, the threads that load modules of the user's, and what a node imports: they have their parts in common. */
const SHARING = [
  'index.js',
  'walrus/system-thread.js',
  'log/read/scan-task.js',
  'entities/runner.actor.js',
  'log/schedule/scheduler.js',
  'log/host/unheard-events.js',
  'log/record-parts.js',
  'runtime/schema.js',
  'log/raw/raw-log.js',
  'log/groups/kafka-group-client.js',
]
/** Joined with the modules of its own package only. That saves a sixth of the time until a new process answers Kafka's clients. */
const KAFKA_THREAD = 'kafka/dist/embedded/listener.worker.js'
/** Where these are, with their parts; in `dist`. */
export const SHARED_FOLDER = 'bundle'
/** By comlink's name Node finds its CommonJS, and for the names in that has a parser, which each thread compiles anew. */
const MODULES = { comlink: 'comlink/dist/esm/comlink.mjs' }
/** What is put into one file with all that it imports, the library's parts too: source, and the compiler's output, which it replaces. */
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
/** Each thread keeps the text: what is said of types is for editors, which have it beside. @type {import('rolldown').OutputOptions} */
const FORMAT = { format: 'esm', comments: { jsdoc: false } }
/** Both are asked of names as they are written, and of the files that they stand for. */
const OWN = /^([./]|[a-z]:[\\/]|@walrus-log\/)/i
const OF_PACKAGE = /^([./]|[a-z]:[\\/])/i
const FILE_BESIDE = /new URL\('(\.[^']+)', import\.meta\.url\)/g
/** Of a user's module, which no bundler can know: by the comment, webpack and Turbopack leave the import as it is. */
const IMPORT_OF_USER = /\bimport\((?=[\w`])/g
/** Text may speak of it. */
const TEXT_OR_URL = /"(\\.|[^"\n\\])*import\.meta\.url(\\.|[^"\n\\])*"|import\.meta\.url/g

/** @param {string} file */
const changedMs = (file) => (existsSync(file) ? statSync(file).mtimeMs : 0)

/**
 * Modules look for what is beside them (native parts, threads, other packages) from where they were. Core is asked for by its
 * name: where it is installed, and what it needs with it, is the package manager's choice. Threads whose entries are among `inputs` begin
 * with what becomes of these. `String` keeps webpack, which looks for URLs of files in the text, from copying these files one by one.
 *
 * @param {string} folder
 * @param {string} core
 * @param {string[]} [inputs]
 */
const keepPlaces = (folder, core, inputs = []) => ({
  name: 'keep-places',
  /** @param {string} source @param {string} id */
  transform(source, id) {
    if (!source.includes('import.meta.url')) return null
    const code = source.replace(FILE_BESIDE, (found, file) =>
      inputs.includes(join(dirname(id), file)) ? `new URL('./${basename(file)}', String(import.meta['url']))` : found,
    )
    const isOfCore = folder !== core && !relative(core, id).startsWith('..')
    const place = JSON.stringify(relative(isOfCore ? core : folder, id).replaceAll('\\', '/'))
    const from = isOfCore ? 'import.meta.resolve("@walrus-log/core")' : 'import.meta.url'
    const own = `new URL(${place}, String(${from})).href`
    return { code: code.replace(TEXT_OR_URL, (found) => (found === 'import.meta.url' ? own : found)), map: null }
  },
})

/**
 * Whole or not at all: half a file would be newer than what it was made from, and be believed.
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
 * In ASCII: V8 keeps a text with a single character beyond Latin-1 in twice the memory.
 *
 * @param {string} code
 */
const escaped = (code) =>
  code.replace(/[^\0-\x7f]/g, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`)

/**
 * The schemas' library and the bundler's own code go through objects with `for … in`, which also finds the names that a program has added to
 * all objects (`Object.prototype`). Here these loops learn to skip them.
 *
 * @param {string} code
 */
const withoutAddedNames = (code) =>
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
 */
function publishAll(folder, output) {
  for (const part of output) {
    const isRuntime = part.fileName === 'rolldown-runtime.js'
    if (part.type === 'chunk') {
      const code = part.code.replace(IMPORT_OF_USER, '$&/* webpackIgnore: true */ ')
      publish(join(folder, part.fileName), escaped(isRuntime ? withoutAddedNames(code) : code))
    } else publish(join(folder, part.fileName), part.source)
  }
}

/**
 * The source, not what is in the compiler's place: that may be the bundle of an older library. It comes with the library's license, which
 * asks for that.
 *
 * @param {typeof import('rolldown').rolldown} rolldown
 * @param {string} packages
 * @param {(typeof WITH_LIBRARY)[number]} module
 */
async function bundleLibrary(rolldown, packages, { source, file, library }) {
  // By the condition 'browser', msgpackr's two halves come as they are, and can be given its native part.
  const resolve = { conditionNames: ['browser', 'import'] }
  const made = await rolldown({ input: join(packages, source), platform: 'node', resolve, logLevel: 'warn' })
  const license = readFileSync(join(packages, 'actors/node_modules', library, 'LICENSE'), 'utf8')
  const { output } = await made.generate({ ...FORMAT, codeSplitting: false, banner: `/*! ${library}\n${license}*/` })
  publish(join(packages, file), escaped(keepingByteOrderMarks(withoutAddedNames(output[0].code))))
  await made.close()
}

/**
 * Actors as few files that have nothing in common. What is loaded later stays apart.
 *
 * @param {typeof import('rolldown').rolldown} rolldown
 * @param {string} packages
 */
async function bundleActors(rolldown, packages) {
  const dist = join(packages, 'actors/dist')
  const folder = join(dist, SHARED_FOLDER)
  const inputs = SHARING.map((entry) => join(dist, entry))
  const made = await rolldown({
    input: inputs,
    platform: 'node',
    external: (id) => !OF_PACKAGE.test(id),
    // Else one thread's entry may be where another one finds a part, and would run there.
    preserveEntrySignatures: 'strict',
    plugins: [keepPlaces(folder, join(packages, 'core/dist'), inputs)],
    logLevel: 'warn',
  })
  const { output } = await made.generate({
    dir: folder,
    ...FORMAT,
    entryFileNames: '[name].js',
    chunkFileNames: '[name].js',
    // Names that change from build to build would have a process that runs on while its package is replaced take one function for another.
    minifyInternalExports: false,
    paths: MODULES,
    // All that the package's name needs at once.
    codeSplitting: { groups: [{ name: 'shared', test: (id) => id === inputs[0] }] },
    sourcemap: true,
  })
  mkdirSync(folder, { recursive: true })
  publishAll(folder, output)
  const names = output.map(({ fileName }) => fileName)
  const others = readdirSync(folder).filter((name) => /\.(js|map)$/.test(name) && !names.includes(name))
  for (const name of others) rmSync(join(folder, name), { force: true })
  await made.close()
}

/** What the console's page has in it. Their licences stay with their code. */
const PAGE_LIBRARIES = ['preact', 'uplot', '@dagrejs/dagre']

/** The console's page: one script and one style sheet. @param {string} folder the package's */
async function bundlePage(folder) {
  const [page, target] = [join(folder, 'page'), join(folder, 'dist', SHARED_FOLDER)]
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
  publish(join(target, 'page.css'), read('node_modules/uplot/dist/uPlot.min.css') + read('page/page.css'))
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
  const files = [CORE, ...THREADS, KAFKA_THREAD].map((entry) => join(packages, entry))
  const outputOf = (/** @type {string} */ file) => file.replace(/\.js$/, '.bundle.js')
  const others = [...WITH_LIBRARY.map(({ file }) => file), `actors/dist/${SHARED_FOLDER}/index.js`].map((file) =>
    join(packages, file),
  )
  if ([...others, ...files.map(outputOf)].every((file) => changedMs(file) > sourcesMs)) return
  const { rolldown } = await import('rolldown')
  for (const module of WITH_LIBRARY) await bundleLibrary(rolldown, packages, module)
  await bundleActors(rolldown, packages)
  for (const input of files) {
    const made = await rolldown({
      input,
      platform: 'node',
      external: (id) => !(input === join(packages, KAFKA_THREAD) ? OF_PACKAGE : OWN).test(id),
      // Not its bundle, of which a thread would get all.
      resolve: { alias: { '@walrus-log/core': join(packages, CORE) } },
      plugins: [keepPlaces(dirname(input), join(packages, 'core/dist'))],
      logLevel: 'warn',
    })
    const file = outputOf(input)
    const { output } = await made.generate({ ...FORMAT, file, codeSplitting: false, sourcemap: true })
    publishAll(dirname(file), output)
    await made.close()
  }
}
