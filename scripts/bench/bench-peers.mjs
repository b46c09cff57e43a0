import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { prepare, root } from '../prepare.mjs'
import { runCommand } from '../run-command.mjs'
import { buildEarlier } from './earlier-build.mjs'

await prepare()
const words = process.argv.slice(2).flatMap((word) => /^(--earlier)=(.*)$/.exec(word)?.slice(1) ?? [word])
// The harness accepts only a built directory for --earlier, so build a version or a commit first.
const at = words.indexOf('--earlier') + 1
if (at > 0 && at < words.length && !existsSync(resolve(process.env['INIT_CWD'] ?? '.', words[at])))
  words[at] = buildEarlier(words[at])
await runCommand(join(root, 'bench/dist/peers/main.js'), words)
