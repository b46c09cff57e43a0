import { existsSync } from 'node:fs'
import module from 'node:module'
import { fileURLToPath } from 'node:url'
import { isError, isErrorOf, WalrusError } from '@walrus-log/core'
import { hasPreloads } from './thread-flags.js'
import { findTypeScriptTool, isTypeScript, sourceOf } from './typescript-tools.js'

/**
 * Imports the default export of a user's module. TypeScript is loaded by the process's own hooks if they apply to this thread, and
 * otherwise by `typescript-hooks.ts`. Rejects with `SPAWN_FAILED`, which names the file.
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
    throw spawnFailed(url, 'it has no default export; export the result of defineActor as its default')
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
  // Applications refer to the compiled file. If it has not been built, load its source instead.
  const file = sourceOf(url, existsSync) ?? url
  await prepareFor(file)
  return defaultOf(await import(file))
}

/** Whether this thread can load the module. It cannot load TypeScript in a test runner's sandbox, which forbids hooks. */
export async function canLoadHere(url: string): Promise<boolean> {
  try {
    await prepareFor(sourceOf(url, existsSync) ?? url)
    return true
  } catch {
    return hooked === undefined
  }
}

function prepareFor(file: string): Promise<void> | undefined {
  if (!isTypeScript(file) || !IS_NODE) return undefined
  hooked ??= addHooks(file)
  return hooked
}

/** Bun and Deno load TypeScript by themselves. */
const IS_NODE = !('bun' in process.versions || 'deno' in process.versions)
/** Whether Node strips types itself, which is the default since Node 22.18. */
const STRIPS_TYPES = Boolean((process.features as { typescript?: unknown }).typescript)

let hooked: Promise<void> | undefined

async function addHooks(file: string): Promise<void> {
  const { VITEST, NODE_ENV } = process.env
  // If the application relies on Node's type stripping, do not transpile actors. Otherwise an enum would fail only in production.
  const mayUseTool = !STRIPS_TYPES || hasPreloads() || VITEST !== undefined || NODE_ENV === 'development'
  const tool = mayUseTool ? findTypeScriptTool(file) : undefined
  const hooks = new URL('./typescript-hooks.js', import.meta.url).href
  const { registerHooks } = module as { registerHooks?(hooks: object): void }
  // In-thread hooks need no extra thread, but before Node 25 they can break a preload's asynchronous hooks.
  if (registerHooks === undefined || (hasPreloads() && Number.parseInt(process.versions.node, 10) < 25))
    module.register(hooks, { data: tool })
  else registerHooks(await ((await import(hooks)) as typeof import('./typescript-hooks.js')).hooksInThread(tool))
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
