import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { pathToFileURL } from 'node:url'
import { onTestFinished } from 'vitest'
import type { OpenOptions } from 'walrus-log'
import { kill } from '../../packages/cluster/test/shared/sharers.js'

const OPEN = `
  const [entry, directory, options] = process.argv.slice(1)
  const open = async ({ Walrus }) => {
    const walrus = await Walrus.open(directory, JSON.parse(options))
    process.stdin.on('end', () => walrus.close()).resume()
    if (JSON.parse(options).readOnly) await walrus.topic('jobs')
    return 'open'
  }
  import(entry).then(open).catch((error) => error.message).then(console.log)`

/** Opens the log in a process of the release that is built at `root`. `outcome` is 'open', or the error's message. */
export async function openWith(root: string, directory: string, options: OpenOptions = {}) {
  const words = ['-e', OPEN, pathToFileURL(`${root}/dist/index.js`).href, directory, JSON.stringify(options)]
  const child = spawn(process.execPath, words, { stdio: ['pipe', 'pipe', 'inherit'] })
  onTestFinished(() => kill(child))
  const [outcome] = await once(createInterface(child.stdout), 'line')
  return { outcome, child, close: () => Promise.all([once(child, 'exit'), child.stdin.end()]) }
}
