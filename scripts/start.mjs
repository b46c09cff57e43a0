import { join } from 'node:path'
import { prepare, root } from './prepare.mjs'
import { runCommand } from './run-command.mjs'

const commandArguments = process.argv.slice(2)
await prepare()
await runCommand(join(root, 'dist/command/main.js'), commandArguments, {
  // `ingest` installs its signal handlers before it reads anything, so if a signal kills it, no input has been read yet.
  interruptMessage:
    commandArguments[0] === 'ingest' ? 'interrupted before anything was read; nothing was written\n' : '',
})
