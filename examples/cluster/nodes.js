// Runs the nodes of a cluster on this host, as `walrus serve` processes with separate folders.
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { Client } from './client.js'

const require = createRequire(import.meta.url)
const command = path.join(
  require.resolve('walrus-log/package.json'),
  '..',
  require('walrus-log/package.json').bin.walrus,
)

/** @typedef {{ process: import('node:child_process').ChildProcess, clientPort: number, raftPort: number }} Node */

export class Nodes {
  dataDir = mkdtempSync(path.join(tmpdir(), 'walrus-cluster-'))
  /** The running nodes, by id. @type {Map<number, Node>} */
  running = new Map()
  #env

  /** @param {Record<string, string>} env */
  constructor(env) {
    this.#env = { ...process.env, ...env }
    process.once('exit', () => {
      for (const node of this.running.values()) node.process.kill('SIGKILL')
      rmSync(this.dataDir, { recursive: true, force: true, maxRetries: 10 })
    })
  }

  /** Starts or restarts a node. Resolves once it accepts requests. @param {number} id */
  async start(id) {
    const [member] = this.running.values()
    const flags = ['--node-id', id, '--data-dir', this.dataDir, '--client-port', 0, '--raft-port', 0]
    if (member !== undefined) flags.push('--join', `127.0.0.1:${member.raftPort}`)
    const logFile = path.join(this.dataDir, `node-${id}.log`)
    const child = spawn(process.execPath, [command, 'serve', '--log-file', logFile, ...flags.map(String)], {
      env: this.#env,
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    for await (const line of createInterface(child.stdout)) {
      const ports = /clients at .*:(\d+), nodes at .*:(\d+)/.exec(line)
      if (ports === null) continue
      this.running.set(id, { process: child, clientPort: Number(ports[1]), raftPort: Number(ports[2]) })
      return
    }
    throw new Error(`node ${id} did not start`)
  }

  /** `kill -9`: the node gets no chance to clean up. @param {number} id */
  kill(id) {
    return this.#end(id, 'SIGKILL')
  }

  /** Graceful shutdown: the node hands over its leases and finishes the requests in flight. @param {number} id */
  stop(id) {
    return this.#end(id, 'SIGTERM')
  }

  /** @param {number} id @param {NodeJS.Signals} signal */
  async #end(id, signal) {
    const node = this.running.get(id)
    if (node === undefined) return
    this.running.delete(id)
    const ended = once(node.process, 'exit')
    node.process.kill(signal)
    await ended
  }

  /** @param {number} id */
  deleteData(id) {
    rmSync(path.join(this.dataDir, `node-${id}`), { recursive: true })
  }

  /** Tries the nodes in turn until one responds. @param {string} request */
  async ask(request) {
    for (;;) {
      for (const { clientPort } of this.running.values()) {
        const client = await Client.connect(clientPort).catch(() => undefined)
        const answer = await client?.ask(request)
        client?.close()
        if (answer !== undefined) return answer
      }
      await sleep(50)
    }
  }

  /** Runs `walrus cluster …` and returns its output. @param {string[]} question */
  async cluster(...question) {
    const [{ clientPort }] = /** @type {[Node]} */ ([...this.running.values()])
    const asked = [command, 'cluster', ...question, '--cluster', `127.0.0.1:${clientPort}`]
    return (await promisify(execFile)(process.execPath, asked)).stdout
  }
}
