// Runs the scripts in site/. Their tools are outside the workspace, and are installed on first use.

import { createHash } from 'node:crypto'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { runChild } from './child.mjs'
import { npmCommand } from './npm.mjs'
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

/** Resolves to the script's exit code. @param {string} name @param {string[]} [words] */
export async function runSiteScript(name, words = []) {
  await prepare({ withTypes: true })
  await installTools()
  return runNode(join(site, name), words)
}
