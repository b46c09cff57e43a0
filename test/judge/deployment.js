// Three nodes and three applications as real processes, on a network that can be partitioned.

import path from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { Cluster } from 'walrus-log'
import { reservePort } from '../../packages/cluster/test/support/ports.js'
import { command, Member, untilReady, WAIT_MS_MAX } from '../chaos/member.js'
import { COMMAND_FILE, serveWords } from '../support/launch-node.js'
import { buildOf } from './build.js'
import { Network, PROXY_HOST } from './network.js'
import { NoVerdict } from './verdict.js'

/** @typedef {{ answered?: 'cell' | 'transaction' | 'kafka' | 'result', isFinished?: boolean }} Progress a message from an application */

const IDS = [1, 2, 3]
/** With two threads, a node has one port of each kind. The second thread starts only under load. */
const PORT_KINDS = ['raft', 'client', 'kafka', 'raft-thread', 'client-thread']
const APPLICATION = fileURLToPath(new URL('./application.js', import.meta.url))
/** A cluster that is still recovering must not delay the next fault for long. */
const AIM_MS_MAX = 1500

export class Deployment {
  #directory
  #onFault
  #earlier
  /** @type {string[]} */
  #addresses = []
  /** @type {string[]} */
  #brokers = []
  /** @type {import('walrus-log').Walrus | undefined} */
  #walrus
  #lives = 0
  #isKilled = false
  /** @type {Member[]} */
  nodes = []
  /** @type {Member[]} */
  applications = []

  /**
   * @param {string} directory for data, logs and histories
   * @param {(error: Error) => void} onFault called if a process exits unexpectedly
   * @param {string} [earlier] see `buildOf`
   */
  constructor(directory, onFault, earlier) {
    this.#earlier = earlier
    this.#directory = directory
    this.#onFault = onFault
    this.network = new Network(directory)
  }

  /** Starts the nodes, and resolves to a client that no partition cuts off. */
  async startLog() {
    /** @type {string[]} */
    const join = []
    for (const id of IDS) {
      const name = `node ${id}`
      const ports = await Promise.all(PORT_KINDS.map(reservePort))
      const [raftPort, clientPort] = ports
      const [raft, client, kafka] = ports.map((port) => `${PROXY_HOST}:${port}`)
      const flags = ['--threads', 2, ...join]
      flags.push('--raft-advertise-host', PROXY_HOST, '--client-advertise', client, '--kafka-advertise', kafka)
      for (const [at, kind] of PORT_KINDS.entries()) {
        if (kind !== 'raft' && kind !== 'client') flags.push(`--${kind}-port`, ports[at])
        await this.network.expose(name, kind, ports[at])
      }
      const words = serveWords({ id, dataDir: this.#directory, clientPort, raftPort }, flags)
      /** @param {number} incarnation */
      const file = (incarnation) => {
        const build = buildOf(this.#earlier, id, incarnation)
        return build === undefined ? COMMAND_FILE : path.join(build, 'dist/command/main.js')
      }
      this.nodes.push(this.#start(name, file, () => words))
      this.#addresses.push(client)
      this.#brokers.push(kafka)
      if (join.length > 0) continue
      join.push('--join', raft)
      await untilReady(this.nodes)
    }
    await untilReady(this.nodes)
    await command('cluster', 'wait', '--cluster', this.#addresses[0], '--timeout', String(WAIT_MS_MAX / 1000))
    this.#walrus = await Cluster.connect(this.#addresses, { timeoutMs: WAIT_MS_MAX })
    return this.#walrus
  }

  /** @param {(progress: Progress, seat: number) => void} onProgress */
  async startApplications(onProgress) {
    const common = {
      addresses: this.#addresses,
      brokers: this.#brokers,
      directory: this.#directory,
      earlier: this.#earlier,
    }
    this.applications = IDS.map((seat) =>
      this.#start(
        `application ${seat}`,
        APPLICATION,
        (incarnation) => [JSON.stringify({ ...common, seat, incarnation, life: ++this.#lives })],
        (progress) => onProgress(progress, seat),
      ),
    )
    await untilReady(this.applications)
  }

  /** The node that coordinates groups and transactions, if the cluster names it soon. @returns {Promise<Member | undefined>} */
  async maybeCoordinator() {
    const state = await Promise.race([
      this.#walrus?.clusterState().catch(() => undefined),
      pause(AIM_MS_MAX, undefined),
    ])
    const id = state?.topics.find(({ name }) => name === '__cursors')?.partitions[0].leader
    return this.nodes.find(({ name }) => name === `node ${id}`)
  }

  /** Requires that the partitions were real. @param {(number | undefined)[]} heldBytes */
  checkFaults(heldBytes) {
    const { network } = this
    const partitions = heldBytes.filter((bytes) => bytes !== undefined)
    const [bypass] = network.bypasses()
    if (bypass !== undefined) throw new NoVerdict(`a connection bypassed the proxies: ${bypass}`)
    if (network.threadConnections === 0) throw new NoVerdict('the proxies recognized no connection of a thread')
    if (partitions.length > 0 && Math.max(...partitions) === 0) throw new NoVerdict('no partition cut any traffic')
    const connections = Object.entries(network.connections).map(([kind, count]) => `${count} ${kind}`)
    return [
      `${heldBytes.length - partitions.length} faults by signal, and ${partitions.length} partitions that held back ${partitions.reduce((sum, bytes) => sum + bytes, 0)} bytes: every application recovered from each`,
      `connections by port: ${connections.join(', ')}; ${network.threadConnections} came from threads, and none bypassed the proxies`,
    ]
  }

  kill() {
    this.#isKilled = true
    for (const member of [...this.nodes, ...this.applications]) member.kill()
    this.network.close()
  }

  /** @param {string} name @param {string | ((incarnation: number) => string)} file @param {(incarnation: number) => string[]} argumentsOf @param {(message: Progress) => void} [onMessage] */
  #start(name, file, argumentsOf, onMessage) {
    const logFile = path.join(this.#directory, `${name.replace(' ', '-')}.log`)
    const env = { ...process.env, ...this.network.attach(name), KAFKAJS_NO_PARTITIONER_WARNING: '1' }
    const member = new Member({ name, file, argumentsOf, logFile, env, onFault: this.#onFault, onMessage })
    if (!this.#isKilled) member.start()
    return member
  }
}
