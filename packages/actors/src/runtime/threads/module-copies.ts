// Gives each process of the test kit its own copy of the application's modules, as a real process has. Node cannot unload an ES module, so a copy
// is the same file under a URL with another query.

import { existsSync } from 'node:fs'
import module from 'node:module'
import path from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { libraryUrl } from '../entries.js'
import type { Exports } from './module-loader.js'
import { IS_NODE } from './thread-flags.js'

/** JSON and addons are not copied. Neither is a URL with a query, which belongs to another tool, such as the mocks of `node:test`. */
const SCRIPT = /^file:[^?#]*\.[cm]?[jt]sx?$/
/** A second copy of this package would have other classes, and would not know the kit. */
const OWN_FILES = new URL('..', libraryUrl('')).href

let processes = 0

/**
 * The modules that one simulated process loads by URL, and what they import from their own package. Other packages are shared with the test,
 * because a copy of each would make every crash slow, and many cannot be loaded twice.
 */
export class ModuleCopies {
  /** By the URL that the application has passed. */
  readonly loaded = new Map<string, Exports>()
  readonly #query = `?walrus-kit=${++processes}`
  #hooks: module.ModuleHooks | undefined
  #isClosed = false

  /** Returns the URL of this process's copy of a module. Call it just before the import. */
  copyOf(url: string): string {
    if (!IS_NODE || !mayCopy(url) || this.#isClosed) return url
    this.#hooks ??= this.#followImports()
    forgetCommonJs(url)
    return url + this.#query
  }

  /** Passes the query on from a copy to its imports. */
  #followImports(): module.ModuleHooks | undefined {
    const resolve: module.ResolveHookSync = (specifier, context, next) => {
      const resolved = next(specifier, context)
      const { parentURL } = context
      if (!parentURL?.endsWith(this.#query) || !isLocalTo(parentURL, resolved.url)) return resolved
      return { ...resolved, url: resolved.url + this.#query }
    }
    try {
      return module.registerHooks({ resolve })
    } catch {
      // A test runner's sandbox may forbid hooks. Only the module itself is then copied.
      return undefined
    }
  }

  close(): void {
    this.#isClosed = true
    this.#hooks?.deregister()
  }
}

const mayCopy = (url: string): boolean => SCRIPT.test(url) && !url.startsWith(OWN_FILES)

const isLocalTo = (parentUrl: string, url: string): boolean => mayCopy(url) && packageOf(url) === packageOf(parentUrl)

/** CommonJS ignores the query, and has a cache by file name. */
function forgetCommonJs(url: string): void {
  const { cache } = module.createRequire(url)
  const folder = packageOf(url) ?? ''
  for (const file of Object.keys(cache))
    if (file.startsWith(folder) && isLocalTo(url, pathToFileURL(file).href)) delete cache[file]
}

const packageOf = (url: string): string | undefined => packageAround(path.dirname(fileURLToPath(url)))

const packages = new Map<string, string | undefined>()

/** The nearest folder that has a `package.json`. */
function packageAround(folder: string): string | undefined {
  return packages.getOrInsertComputed(folder, () => {
    if (existsSync(path.join(folder, 'package.json'))) return folder
    const parent = path.dirname(folder)
    return parent === folder ? undefined : packageAround(parent)
  })
}
