import { join } from 'node:path'
import { prepare, root } from './prepare.mjs'
import { runCommand } from './run-command.mjs'

const commandArguments = process.argv.slice(2)
await prepare()
await runCommand(join(root, 'packages/command/dist/main.js'), commandArguments, {
  // Ingest installs its signal handlers before it reads, so if a signal killed it, it had not read anything.
  interruptMessage:
    commandArguments[0] === 'ingest' ? 'interrupted before anything was read; nothing was written\n' : '',
})
