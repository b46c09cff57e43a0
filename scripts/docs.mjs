// Builds and serves the manual's site. Its tools live in site/, outside the workspace, and are installed here on first use.

import { createHash } from 'node:crypto'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { runChild } from './child.mjs'
import { npmCommand } from './npm.mjs'
import { readOptions, refuse } from './options.mjs'
import { prepare, root, runNode } from './prepare.mjs'

const site = join(root, 'site')

async function installTools() {
  const stampFile = join(site, 'node_modules/.walrus-installed')
  const lock = readFileSync(join(site, 'package-lock.json'))
  const stamp = `${createHash('sha256').update(lock).digest('hex')} ${process.platform}-${process.arch}\n`
  if (existsSync(stampFile) && readFileSync(stampFile, 'utf8') === stamp) return
  process.stderr.write("Installing the site's tools in site/\n")
  const { status } = await runChild(
    ...npmCommand('npm', ['ci', '--ignore-scripts', '--prefer-offline', '--no-audit', '--no-fund', '--loglevel=error']),
    { cwd: site, stdio: ['ignore', 2, 2] },
  )
  if (status !== 0) {
    process.stderr.write(`Installing the site's tools failed (exit code ${status}); nothing was built\n`)
    process.exit(status)
  }
  writeFileSync(stampFile, stamp)
}

const { values } = readOptions('Builds the manual and the API reference as a site, and serves it on 127.0.0.1.', {
  check: { type: 'boolean', help: 'only build; fail on a broken link, an unknown API name or a wrong search result' },
  port: { type: 'number', default: '4173', help: 'the port to serve on; 0 selects a free one' },
})
if (Number(values.port) > 65535) refuse(`--port must be at most 65535; got ${values.port}`)

await prepare({ withTypes: true })
await installTools()
process.exit(await runNode(join(site, 'main.mjs'), values.check ? [] : [values.port]))
