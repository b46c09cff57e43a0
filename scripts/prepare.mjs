// What every script needs before its own work: dependencies installed, packages built. Neither says a word when there is
// nothing to do, and both speak on standard error only, so that a command's own output stays clean.

import { createHash } from 'node:crypto'
import { closeSync, existsSync, mkdirSync, openSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { assemble } from './build/assemble.mjs'
import { bundle, SHARED_FOLDER } from './build/bundle.mjs'
import { EXIT_INTERRUPTED, runChild } from './child.mjs'

export const root = fileURLToPath(new URL('..', import.meta.url))
export const cacheDirectory = join(root, 'node_modules/.cache')

/** Where scripts/test.mjs leaves the results of a tier. @param {string} tier */
export const resultsFileOf = (tier) => join(cacheDirectory, `vitest-results-${tier}.json`)

/** Pinned here, since a machine needs npm alone to run the scripts; the lockfile is this version's. */
const packageManager = 'pnpm@12.21.0'

const stampFile = join(root, 'node_modules/.walrus-installed')
const isWindows = process.platform === 'win32'

/** How often a process looks whether another one has built. */
const LOOK_MS = 50

const NOTHING_WAS_RUN = 'Interrupted; nothing was run\n'

/** @param {string} file */
export const readJson = (file) => JSON.parse(readFileSync(file, 'utf8'))

/** Folders with a package of ours in them, `bench` included. */
export function packageFolders() {
  const folders = readdirSync(join(root, 'packages')).map((name) => join(root, 'packages', name))
  return [...folders, join(root, 'bench')].filter((folder) => existsSync(join(folder, 'package.json')))
}

/**
 * The JavaScript file behind a dependency's command. Started with process.execPath it runs on the Node that runs us, on
 * every platform, which a shim in node_modules/.bin does not promise.
 *
 * @param {string} packageName
 * @param {string} [commandName]
 */
export function commandFile(packageName, commandName = packageName) {
  const folder = join(root, 'node_modules', packageName)
  const { bin } = readJson(join(folder, 'package.json'))
  return join(folder, typeof bin === 'string' ? bin : bin[commandName])
}

/**
 * Runs a step to its end and returns its exit code. Where a signal has asked us to stop meanwhile, nothing follows it.
 *
 * @param {string} file
 * @param {string[]} commandArguments
 * @param {import('node:child_process').SpawnOptions} options
 * @param {string} lastWords what is said then
 */
async function runStep(file, commandArguments, options, lastWords) {
  const { status, isStopped } = await runChild(file, commandArguments, options)
  // The step may have had the signal, and have ended of it, before we have had our own.
  if (isStopped || status === EXIT_INTERRUPTED) {
    process.stderr.write(lastWords)
    process.exit(EXIT_INTERRUPTED)
  }
  return status
}

/**
 * Runs a dependency's command to its end and returns its exit code.
 *
 * @param {string} file
 * @param {string[]} commandArguments
 * @param {{ isQuiet?: boolean, env?: NodeJS.ProcessEnv, lastWords?: string }} [options] quiet: its standard output goes to
 *   standard error; last words: what is said where a signal ends it
 */
export function runNode(file, commandArguments, { isQuiet = false, env = process.env, lastWords = '' } = {}) {
  /** @type {import('node:child_process').StdioOptions} */
  const stdio = isQuiet ? ['ignore', 2, 2] : 'inherit'
  return runStep(process.execPath, [file, ...commandArguments], { cwd: root, env, stdio }, lastWords)
}

function installStamp() {
  const hash = createHash('sha256')
  for (const name of ['pnpm-lock.yaml', 'pnpm-workspace.yaml']) hash.update(readFileSync(join(root, name)))
  // Native parts are chosen by platform at install, so a tree that moved to another one is a new tree.
  return `${hash.digest('hex')} ${process.platform}-${process.arch}\n`
}

export async function install() {
  const stamp = installStamp()
  if (existsSync(stampFile) && readFileSync(stampFile, 'utf8') === stamp) return
  process.stderr.write(`Installing dependencies with ${packageManager}\n`)
  // An install that is broken off leaves neither the old tree nor the new one.
  rmSync(stampFile, { force: true })
  const status = await runStep(
    'npx',
    // The log level undoes .npmrc's: an install that fails has to say why.
    // Our own `prepare`, which may be what runs here, is a script of the install.
    [
      ...['--yes', '--loglevel=error', packageManager],
      ...['install', '--frozen-lockfile', '--ignore-scripts', '--reporter=append-only'],
    ],
    // CI keeps pnpm from asking questions, for example whether it may replace a node_modules folder made by npm.
    { cwd: root, env: { ...process.env, CI: 'true' }, stdio: ['ignore', 2, 2], shell: isWindows },
    NOTHING_WAS_RUN,
  )
  if (status !== 0) {
    process.stderr.write(`Installing dependencies failed (exit code ${status}); nothing was run\n`)
    process.exit(status)
  }
  writeFileSync(stampFile, stamp)
}

/** The compiler's own account of what it has written. */
const BUILD_INFO = '.tsbuildinfo'

// Tests and workers load dist, so a file whose source was renamed or deleted would go on answering from there. The compiler
// goes by its account alone: what has been lost beside that is written again only where the account is gone too.
export function removeStaleOutput(folders = packageFolders()) {
  for (const folder of folders) {
    const dist = join(folder, 'dist')
    if (!existsSync(dist)) continue
    for (const entry of readdirSync(join(folder, 'src'), { recursive: true, encoding: 'utf8' })) {
      const isLost = entry.endsWith('.ts') && !existsSync(join(dist, entry.replace(/ts$/, 'js')))
      if (isLost) rmSync(join(dist, BUILD_INFO), { force: true })
    }
    for (const entry of readdirSync(dist, { recursive: true, encoding: 'utf8' })) {
      // Its files have no sources of their own; who makes them removes them.
      if (dirname(entry) === SHARED_FOLDER) continue
      const source = entry.replace(/(\.d\.ts|(\.bundle)?\.js)(\.map)?$/, '')
      if (source !== entry && !existsSync(join(folder, 'src', `${source}.ts`))) rmSync(join(dist, entry))
    }
  }
}

/**
 * One process builds at a time: another one waits, and then finds nothing to do. The lock is the kernel's, and ends with the
 * process or the returned descriptor. `core/storage/file-lock.ts` says why the library's native part is loaded by its path.
 */
async function lockBuild() {
  const native = `fs-native-extensions/prebuilds/${process.platform}-${process.arch}/fs-native-extensions.node`
  const locks = createRequire(import.meta.url)(native)
  mkdirSync(cacheDirectory, { recursive: true })
  const lock = openSync(join(cacheDirectory, 'build.lock'), 'w')
  for (;;) {
    try {
      locks.tryLock(lock, 0, 0, true)
      return lock
    } catch (error) {
      if (/** @type {NodeJS.ErrnoException} */ (error).code !== 'EAGAIN') throw error
      await setTimeout(LOOK_MS)
    }
  }
}

export async function build() {
  const lock = await lockBuild()
  removeStaleOutput()
  const status = await runNode(commandFile('typescript', 'tsc'), ['-b'], { isQuiet: true, lastWords: NOTHING_WAS_RUN })
  if (status !== 0) {
    process.stderr.write('The build failed; nothing was run\n')
    process.exit(status)
  }
  await bundle(root)
  assemble(root)
  closeSync(lock)
}

export async function prepare() {
  await install()
  await build()
}
