#!/usr/bin/env node
// The compile cache covers only the modules that load after it is turned on, so this file imports none of the package's statically.

import { statfsSync, statSync } from 'node:fs'
import module from 'node:module'
import { homedir } from 'node:os'
import path from 'node:path'

/** The cache takes about a megabyte. On a full disk, Node leaves an empty file for each module at every run (nodejs/node#65473). */
const FREE_BYTES_MIN = 64 * 1024 * 1024

/**
 * Turns on Node's cache of compiled code. `NODE_COMPILE_CACHE` and `NODE_DISABLE_COMPILE_CACHE` take precedence. Node runs what it finds
 * in the cache, so its default in the shared temporary folder is avoided, and so is another user's folder, as under `sudo -E`.
 */
function enableCompileCache(): void {
  try {
    const named = process.env['XDG_CACHE_HOME']
    const isNamed = named !== undefined && path.isAbsolute(named)
    const own = isNamed ? named : homedir()
    if (process.geteuid !== undefined && statSync(own).uid !== process.geteuid()) return
    const { bavail, frsize } = statfsSync(own)
    if (bavail * frsize < FREE_BYTES_MIN) return
    module.enableCompileCache(path.join(own, isNamed ? '' : '.cache', 'walrus-log', 'compile-cache'))
  } catch {
    // A user without a home folder gets no cache.
  }
}

enableCompileCache()
const { runCommandLine } = await import('./command-line.js')
process.exitCode = await runCommandLine(process.argv)
// Exit even if a handle is still open, such as a standard input that was not read to its end.
process.exit()
