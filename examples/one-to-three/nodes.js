// Runs the `walrus` command, and starts nodes on this host.
import { execFile, spawn } from 'node:child_process'
import { createRequire } from 'node:module'
import path from 'node:path'
import { createInterface } from 'node:readline'
import { promisify } from 'node:util'

const require = createRequire(import.meta.url)
const manifest = require.resolve('walrus-log/package.json')
const command = path.join(manifest, '..', require(manifest).bin.walrus)

/** Resolves to what the command prints. @param {string[]} words */
export async function walrus(...words) {
  return (await promisify(execFile)(process.execPath, [command, ...words])).stdout.trimEnd()
}

/** Resolves once the node is ready. The node is killed when this process exits. @param {number} id @param {string} dataDir @param {string[]} flags */
export async function serve(id, dataDir, ...flags) {
  const own = ['--node-id', String(id), '--data-dir', dataDir, '--log-file', path.join(dataDir, `node-${id}.log`)]
  const words = [command, 'serve', ...own, '--client-port', '0', '--raft-port', '0', '--check-ms', '500', ...flags]
  const node = spawn(process.execPath, words, { stdio: ['ignore', 'pipe', 'inherit'] })
  const kill = () => void node.kill('SIGKILL')
  process.prependListener('exit', kill)
  for await (const line of createInterface(node.stdout)) {
    const [, client, raft] = /clients at (\S+), nodes at (\S+)/.exec(line) ?? []
    if (client !== undefined && raft !== undefined) return { client, raft, kill }
  }
  throw new Error(`node ${id} did not start`)
}
