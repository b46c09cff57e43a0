import { statSync } from 'node:fs'
import module from 'node:module'
import { homedir } from 'node:os'
import path from 'node:path'

/**
 * Turns on Node's cache of compiled code, which exists from Node 22.8 on. `NODE_COMPILE_CACHE` and `NODE_DISABLE_COMPILE_CACHE` take
 * precedence. Node runs what it finds in the cache, so its default in the shared temporary folder is avoided, and so is another user's
 * folder, as under `sudo -E`.
 */
export function enableCompileCache(): void {
  const { enableCompileCache: enable } = module as { enableCompileCache?: (directory: string) => unknown }
  if (enable === undefined) return
  try {
    const named = process.env['XDG_CACHE_HOME']
    const isNamed = named !== undefined && path.isAbsolute(named)
    const own = isNamed ? named : homedir()
    if (process.geteuid !== undefined && statSync(own).uid !== process.geteuid()) return
    enable(path.join(own, isNamed ? '' : '.cache', 'walrus-log', 'compile-cache'))
  } catch {
    // A user without a home folder gets no cache.
  }
}
