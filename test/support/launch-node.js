// Starts real `walrus` processes, for tests, scripts and benchmarks. It imports only Node, so it works before a build and outside Vitest.
// The caller owns the process, and must end it.

import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'

/** @typedef {import('node:child_process').ChildProcess} ChildProcess */
/** @typedef {readonly (string | number)[]} Words */
/** @typedef {{ clientPort: number, raftPort: number }} NodePorts */
/**
 * @typedef {object} CommandOptions
 * @property {string | undefined} [commandFile] the command of another build
 * @property {readonly string[]} [nodeArguments] what Node gets before the command's file
 */
/** @typedef {CommandOptions & import('node:child_process').SpawnOptions} LaunchOptions */

export const COMMAND_FILE = fileURLToPath(new URL('../../dist/command/main.js', import.meta.url))

/** Starts any `walrus` command. @param {Words} words @param {LaunchOptions} [options] @returns {ChildProcess} */
export function launchWalrus(words, { commandFile = COMMAND_FILE, nodeArguments = [], ...options } = {}) {
  return spawn(process.execPath, [...nodeArguments, commandFile, ...words.map(String)], options)
}

/**
 * The `serve` command of a node on this host. The system chooses the ports that are left out.
 *
 * @param {{ id: number, dataDir: string, clientPort?: number, raftPort?: number, joinPort?: number | undefined }} node `joinPort` is the
 *   Raft port of a member
 * @param {Words} [flags] further flags
 * @returns {string[]}
 */
export function serveWords({ id, dataDir, clientPort = 0, raftPort = 0, joinPort }, flags = []) {
  const own = ['--node-id', id, '--data-dir', dataDir, '--client-port', clientPort, '--raft-port', raftPort]
  const join = joinPort === undefined ? [] : ['--join', `127.0.0.1:${joinPort}`]
  return ['serve', ...own, ...join, ...flags].map(String)
}

/** The ports that a node prints once it is ready. @param {string} stdout @returns {NodePorts | undefined} */
export function readyPortsIn(stdout) {
  const found = /clients at [^ ]+:(\d+), nodes at [^ ]+:(\d+)/.exec(stdout)
  return found === null ? undefined : { clientPort: Number(found[1]), raftPort: Number(found[2]) }
}

/**
 * Starts a node, and discards its log. `ready` resolves when clients can connect, and rejects if the node exits first.
 *
 * @param {Parameters<typeof serveWords>[0]} node
 * @param {Words} [flags]
 * @param {CommandOptions} [options]
 * @returns {{ child: ChildProcess, ready: Promise<NodePorts> }}
 */
export function launchNode(node, flags = [], options = {}) {
  const child = launchWalrus(serveWords(node, flags), { ...options, stdio: ['ignore', 'pipe', 'ignore'] })
  async function waitForPorts() {
    for await (const line of createInterface(/** @type {import('node:stream').Readable} */ (child.stdout))) {
      const ports = readyPortsIn(line)
      if (ports !== undefined) return ports
    }
    throw new Error(`node ${node.id} did not start`)
  }
  return { child, ready: waitForPorts() }
}
