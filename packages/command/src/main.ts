#!/usr/bin/env node
import { enableCompileCache } from './compile-cache.js'

// The cache covers only the modules that are loaded after this call.
enableCompileCache()
const { runCommandLine } = await import('./command-line.js')
process.exitCode = await runCommandLine(process.argv)
// Exit even if a handle is still open, such as a standard input that was not read to its end.
process.exit()
