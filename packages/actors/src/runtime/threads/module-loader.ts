import { existsSync } from 'node:fs'
import module from 'node:module'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { isMainThread } from 'node:worker_threads'
import { isError, isErrorOf, WalrusError } from '@walrus-log/core'
import { entryUrl } from '../entries.js'
import { hasPreloads, tsxOrigin } from './thread-flags.js'
import { findTypeScriptTool, isTypeScript, sourceOf } from './typescript-tools.js'

/**
 * Imports the default export of a user's module. TypeScript is loaded by tsx if the process runs under it, then by other hooks that apply
 * to this thread, and otherwise by `typescript-hooks.ts`. Rejects with `SPAWN_FAILED`, which names the file.
 */
export async function loadModule(url: string): Promise<unknown> {
  const known = defaults.get(url)
  if (known !== undefined) return known
  let exported: unknown
  try {
    exported = await importDefault(url)
  } catch (cause) {
    throw spawnFailed(url, reasonOf(cause), cause)
  }
  if (exported === undefined) {
    throw spawnFailed(
      url,
      "it has no default export; export the result of defineActor, or a job's handler, as its default",
    )
  }
  defaults.set(url, exported)
  return exported
}

/** A module compiled to CommonJS has its default export nested at `default.default`. */
function defaultOf({ default: exported }: { default?: unknown }): unknown {
  const members = exported as { __esModule?: unknown; default?: unknown } | null | undefined
  return members?.__esModule === true ? members.default : exported
}

/** Caches default exports by URL, which saves a disk access and several turns of Node's loader. */
const defaults = new Map<string, unknown>()

/** Like `loadModule`, but rejects with the module's own error. */
export async function importDefault(url: string): Promise<unknown> {
  const file = fileOf(url)
  await prepareFor(file)
  return defaultOf(await import(/* webpackIgnore: true */ file))
}

/** Whether this thread can load the module. It cannot load TypeScript in a test runner's sandbox, which forbids hooks. */
export async function canLoadHere(url: string): Promise<boolean> {
  try {
    await prepareFor(fileOf(url))
    return true
  } catch {
    return hooked === undefined
  }
}

/** Applications refer to the compiled file. Its source is loaded if it has not been built, and always under tsx, which does so for imports. */
function fileOf(url: string): string {
  return sourceOf(url, existsSync, TSX_ORIGIN !== undefined && !url.includes('/node_modules/')) ?? url
}

async function prepareFor(file: string): Promise<void> {
  if (!IS_NODE) return
  if (TSX_ORIGIN !== undefined) {
    hasTsx ??= addTsx(TSX_ORIGIN)
    if (await hasTsx) return shareWithRequire(file)
  }
  if (!isTypeScript(file)) return
  hooked ??= addHooks(file)
  return hooked
}

/** Bun and Deno load TypeScript by themselves. */
const IS_NODE = !('bun' in process.versions || 'deno' in process.versions)
/** Whether Node strips types itself, which is the default since Node 22.18. */
const STRIPS_TYPES = Boolean((process.features as { typescript?: unknown }).typescript)

const TSX_ORIGIN = tsxOrigin()

let hasTsx: Promise<boolean> | undefined
let hooked: Promise<void> | undefined

/** Registers tsx's hooks, which it leaves out in threads on many versions of Node. Resolves to false if tsx is too old to offer that. */
async function addTsx(origin: string): Promise<boolean> {
  try {
    // Only tsx resolves a file without its extension.
    const bare = import.meta.url.replace(/\.js$/, '')
    if (isMainThread || import.meta.resolve(bare) !== bare) return true
    // The CommonJS build of this API does not find its hooks.
    const api = module
      .createRequire(origin)
      .resolve('tsx/esm/api')
      .replace(/\.cjs$/, '.mjs')
    const { register } = (await import(/* webpackIgnore: true */ pathToFileURL(api).href)) as { register(): void }
    register()
    return true
  } catch {
    return false
  }
}

/** In a CommonJS project, tsx would compile a second copy of this package for `require`, whose classes differ from the thread's. */
async function shareWithRequire(file: string): Promise<void> {
  if (isMainThread) return
  try {
    const require = module.createRequire(file)
    const entry = require.resolve('walrus-log')
    const exports: unknown = await import(/* webpackIgnore: true */ pathToFileURL(entry.replace(/\.cjs$/, '.js')).href)
    require.cache[entry] ??= Object.assign(new module.Module(entry), { filename: entry, loaded: true, exports })
  } catch {
    // The application does not have the package under this name.
  }
}

async function addHooks(file: string): Promise<void> {
  const { VITEST, NODE_ENV } = process.env
  // If the application relies on Node's type stripping, do not transpile actors. Otherwise an enum would fail only in production.
  const mayUseTool = !STRIPS_TYPES || hasPreloads() || VITEST !== undefined || NODE_ENV === 'development'
  const tool = mayUseTool ? findTypeScriptTool(file) : undefined
  const hooks = entryUrl('typescript-hooks').href
  const { registerHooks } = module as { registerHooks?(hooks: object): void }
  // In-thread hooks need no extra thread, but before Node 25 they can break a preload's asynchronous hooks.
  if (registerHooks === undefined || (hasPreloads() && Number.parseInt(process.versions.node, 10) < 25))
    module.register(hooks, { data: tool })
  else
    registerHooks(
      await ((await import(/* webpackIgnore: true */ hooks)) as typeof import('./typescript-hooks.js')).hooksInThread(
        tool,
      ),
    )
}

function reasonOf(cause: unknown): string {
  const code = (cause as { code?: unknown } | null)?.code
  if (code === 'ERR_MODULE_NOT_FOUND') return 'it, or something that it imports, was not found; see the cause'
  if (code === 'ERR_UNKNOWN_FILE_EXTENSION') {
    return 'this Node does not run TypeScript in threads; build it to JavaScript, install tsx, or use Node 22.18 or later'
  }
  if (code === 'ERR_UNSUPPORTED_TYPESCRIPT_SYNTAX') {
    const { message } = cause as Error
    return `Node only strips its types: ${message}; avoid that syntax, build it to JavaScript, or run the application under tsx`
  }
  if (code === 'ERR_INVALID_URL' || code === 'ERR_UNSUPPORTED_ESM_URL_SCHEME') {
    return "this is not a file URL; pass new URL('./actor.js', import.meta.url)"
  }
  if (isErrorOf('SyntaxError', cause)) {
    // The error does not name the file; Node prints that only to the terminal.
    return `it, or something that it imports, cannot be parsed: ${cause.message}; run the file with node to see where`
  }
  return `it threw while loading: ${isError(cause) ? cause.message : String(cause)}`
}

export function spawnFailed(url: string, reason: string, cause?: unknown): WalrusError {
  const file = url.startsWith('file:') ? fileURLToPath(url) : url
  return new WalrusError('SPAWN_FAILED', `${file}: ${reason}`, { file, cause })
}
