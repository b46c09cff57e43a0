// The processes of a soak test: an application, and its own log, the owner of a shared log, or three nodes on loopback.

import { readFileSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { Member } from '../../../../test/chaos/member.js'
import { serveWords } from '../../../../test/support/launch-node.js'
import { reservePort } from '../../../cluster/test/support/ports.js'

/** @typedef {import('./probe.js').Usage & { lanes?: number }} Usage */

const NODE = fileURLToPath(new URL('./node.js', import.meta.url))
const OWNER = fileURLToPath(new URL('./owner.js', import.meta.url))
const APPLICATION = fileURLToPath(new URL('./application.js', import.meta.url))
const LOG_TAIL_LENGTH = 3000

export class Deployment {
  #directory
  /** The application comes last. @type {{ member: Member, call: (call: string, argument?: unknown) => Promise<any> }[]} */
  #processes = []
  /** @type {(error: Error) => void} */
  #onFault = () => {}
  /** Rejects when a process exits. @type {Promise<never>} */
  #fault = new Promise((_, reject) => {
    this.#onFault = reject
  })

  /** @param {string} directory for the data and the processes' logs */
  constructor(directory) {
    this.#directory = directory
    this.#fault.catch(() => {})
  }

  get dataDirectory() {
    return path.join(this.#directory, 'data')
  }

  /** @param {{ nodes: number, shared?: boolean, paddingBytes: number, durability?: 'os' }} options */
  async start({ nodes, ...options }) {
    const ports = []
    for (let id = 1; id <= nodes; id++) {
      const [raft, client, kafka] = [await reservePort(), await reservePort(), await reservePort()]
      ports.push({ raft, client, kafka })
      const joinPort = id > 1 ? ports[0].raft : undefined
      const node = { id, dataDir: this.dataDirectory, clientPort: client, raftPort: raft, joinPort }
      await this.#start(`node ${id}`, NODE, serveWords(node, ['--kafka-port', kafka]))
    }
    const addresses = ports.map(({ client }) => `127.0.0.1:${client}`)
    const kafkaPort = options.shared ? await reservePort() : ports[0]?.kafka
    if (options.shared) await this.#start('owner', OWNER, [this.dataDirectory, String(kafkaPort)])
    const kafka = kafkaPort && `127.0.0.1:${kafkaPort}`
    const argument = { ...options, directory: this.dataDirectory, addresses, kafka }
    await this.#start('application', APPLICATION, [JSON.stringify(argument)])
  }

  /** Calls a function of application.js. @param {string} call @param {unknown} [argument] */
  call(call, argument) {
    return this.#processes[this.#processes.length - 1].call(call, argument)
  }

  /**
   * Measures one process after the other, beginning with the application.
   *
   * @param {{ counts?: boolean, snapshot?: string }} [options] `snapshot` also writes a heap snapshot of each thread, with this in its name
   * @returns {Promise<Record<string, Usage>>}
   */
  async probe({ counts, snapshot } = {}) {
    /** @type {Record<string, Usage>} */
    const usages = {}
    for (const { member, call } of this.#processes.toReversed()) {
      const snapshotPrefix = snapshot && path.join(this.#directory, `${snapshot}-${member.name.replace(' ', '-')}`)
      usages[member.name] = await call('probe', { counts, snapshotPrefix })
    }
    return usages
  }

  /** Rejects as soon as a process exits. @template Result @param {Promise<Result>} promise */
  unlessFault(promise) {
    return Promise.race([promise, this.#fault])
  }

  /** Kills the processes, and waits until they have exited. */
  async stop() {
    await Promise.all(this.#processes.map(({ member }) => member.end('SIGKILL')))
  }

  kill() {
    for (const { member } of this.#processes) member.kill()
  }

  /** @param {string} name @param {string} file @param {string[]} words */
  async #start(name, file, words) {
    /** @type {(result: unknown) => void} */
    let onResult = () => {}
    const logFile = path.join(this.#directory, `${name.replace(' ', '-')}.log`)
    const onMessage = (/** @type {{ result: unknown }} */ { result }) => onResult(result)
    /** @param {Error} error */
    const onFault = ({ message }) =>
      this.#onFault(new Error(`${message}\n${readFileSync(logFile, 'utf8').slice(-LOG_TAIL_LENGTH)}`))
    const member = new Member({ name, file, argumentsOf: () => words, logFile, onFault, onMessage })
    /** @param {string} call @param {unknown} [argument] */
    const call = (call, argument) =>
      this.unlessFault(
        new Promise((resolve) => {
          onResult = resolve
          member.send({ call, argument })
        }),
      )
    this.#processes.push({ member, call })
    member.start()
    while (!member.isReady) await this.unlessFault(new Promise((resolve) => setTimeout(resolve, 20)))
  }
}
