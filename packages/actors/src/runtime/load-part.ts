import { existsSync } from 'node:fs'
import { WalrusError } from '@walrus-log/core'

/** Defined only in a webpack bundle. Webpack gives a module the URL of its source file, so checking for nearby files would be misleading. */
declare const __webpack_require__: unknown

function hasOwnFiles(): boolean {
  try {
    return (
      typeof __webpack_require__ === 'undefined' && existsSync(new URL('../walrus/system-thread.js', import.meta.url))
    )
  } catch {
    // A CommonJS bundle has no `import.meta.url`.
    return false
  }
}

/** Throws `BUNDLED` if the package was bundled. Every thread starts from a file of this package, and bundlers leave those files out. */
function requireOwnFiles(): void {
  if (hasOwnFiles()) return
  throw new WalrusError(
    'BUNDLED',
    'walrus-log starts threads from files of its own, which this bundle lacks; keep the package external: ' +
      "--external:walrus-log for esbuild, externals: { 'walrus-log': 'commonjs walrus-log' } for webpack, " +
      "serverExternalPackages: ['walrus-log'] for Next.js",
  )
}

let last: Promise<unknown> = Promise.resolve()

/** Resolves once all parts requested so far are loaded. Returns the same promise until another part is requested. */
export const partsLoaded = (): Promise<unknown> => last

/** Imports a part of the package lazily. Parts load one at a time, because Jest fails if two concurrent imports share modules. */
export function loadPart<Part>(load: () => Promise<Part>): Promise<Part> {
  const loading = last.then(() => {
    requireOwnFiles()
    return load()
  })
  last = loading.catch(() => {})
  return loading
}
