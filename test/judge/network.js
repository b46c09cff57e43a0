// A network on loopback that can be partitioned without root. It needs Linux, where all of 127.0.0.0/8 is local.
//
// A node listens at 127.0.0.1 and advertises PROXY_HOST, where a TCP proxy listens under the same port number. The numbers must be equal,
// because a node can advertise another host for its Raft and thread ports, but no other number. A proxy recognizes the caller by its source
// address (source-address.cjs).
//
// A cut is silent, like a firewall that drops packets: neither bytes nor the end of a connection cross it. They arrive once it has healed,
// as TCP's retransmissions would.

import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import path from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'

/** @typedef {import('node:net').Socket} Socket */
/** @typedef {[from: string, to: string]} Direction the names of two processes */

export const PROXY_HOST = '127.0.0.2'
const NODE_HOST = '127.0.0.1'
/** The source addresses of main threads, and of all other threads. */
const [MAIN_NET, THREAD_NET] = ['127.0.1.', '127.0.2.']
const PRELOAD = fileURLToPath(new URL('./source-address.cjs', import.meta.url))
/** How often a proxy checks whether a closed port has opened again. */
const PROBE_MS = 50

export class Network {
  #bypassFile
  /** The process at each source address. @type {Map<string | undefined, string>} */
  #names = new Map()
  /** Each direction that is cut, as a string. @type {Set<string>} */
  #cuts = new Set()
  /** The deliveries that wait for the network to heal, in order. @type {(() => void)[]} */
  #held = []
  #heldBytes = 0
  /** @type {Set<Socket>} */
  #sockets = new Set()
  /** @type {import('node:net').Server[]} */
  #servers = []
  #isClosed = false
  /** How many connections each kind of port has accepted from known processes. @type {Record<string, number>} */
  connections = {}
  /** How many of those came from other threads than a main thread. */
  threadConnections = 0

  /** @param {string} directory */
  constructor(directory) {
    this.#bypassFile = path.join(directory, 'bypasses.log')
    writeFileSync(this.#bypassFile, '')
  }

  /** Returns the environment variables that put a process on this network. Other processes are never cut off. @param {string} name */
  attach(name) {
    const [mainAddress, threadAddress] = [MAIN_NET, THREAD_NET].map((net) => `${net}${this.#names.size + 1}`)
    this.#names.set(mainAddress, name).set(threadAddress, name)
    return {
      NODE_OPTIONS: `${process.env['NODE_OPTIONS'] ?? ''} --require ${JSON.stringify(PRELOAD)}`,
      // Otherwise the log's own threads would skip the preload, and their connections could not be cut.
      WALRUS_PRELOAD_THREADS: '1',
      JUDGE_NETWORK: JSON.stringify({
        mainAddress,
        threadAddress,
        proxyHost: PROXY_HOST,
        bypassFile: this.#bypassFile,
      }),
    }
  }

  /** Starts the proxy of one port. @param {string} name the process that listens @param {string} kind @param {number} port */
  async expose(name, kind, port) {
    const server = createServer({ allowHalfOpen: true, noDelay: true }, (near) => {
      const caller = this.#names.get(near.remoteAddress)
      if (caller !== undefined) this.connections[kind] = (this.connections[kind] ?? 0) + 1
      if (near.remoteAddress?.startsWith(THREAD_NET)) this.threadConnections++
      this.#track(near)
      this.#deliver([caller ?? '', name], 0, () => {
        if (near.destroyed) return
        const far = this.#track(connect({ host: NODE_HOST, port, allowHalfOpen: true, noDelay: true }))
        far.on('error', (/** @type {NodeJS.ErrnoException} */ { code }) => {
          if (code === 'ECONNREFUSED') void this.#refuseWhileClosed(server, port)
        })
        this.#relay(near, far, [caller ?? '', name])
        this.#relay(far, near, [name, caller ?? ''])
      })
    })
    this.#servers.push(server)
    await once(server.listen(port, PROXY_HOST), 'listening')
  }

  /** Cuts the directions for a time, and resolves to the bytes that could not cross. @param {Direction[]} directions @param {number} ms */
  async partition(directions, ms) {
    this.#cuts = new Set(directions.map(String))
    this.#heldBytes = 0
    await pause(ms)
    this.#cuts.clear()
    for (const deliver of this.#held.splice(0)) deliver()
    return this.#heldBytes
  }

  /** The connections that attached processes have made without a proxy. */
  bypasses() {
    return readFileSync(this.#bypassFile, 'utf8').split('\n').slice(0, -1)
  }

  close() {
    this.#isClosed = true
    for (const server of this.#servers) server.close()
    for (const socket of this.#sockets) socket.destroy()
  }

  /** @param {Socket} socket */
  #track(socket) {
    this.#sockets.add(socket)
    // `close` follows each error, and is relayed.
    return socket.on('error', () => {}).on('close', () => this.#sockets.delete(socket))
  }

  /** @param {Direction} direction @param {number} bytes @param {() => void} deliver */
  #deliver(direction, bytes, deliver) {
    if (!this.#cuts.has(String(direction))) return deliver()
    this.#heldBytes += bytes
    this.#held.push(deliver)
  }

  /** Applies no backpressure, because the workload is small. @param {Socket} source @param {Socket} target @param {Direction} direction */
  #relay(source, target, direction) {
    source.on('data', (bytes) => this.#deliver(direction, bytes.length, () => target.write(bytes)))
    source.on('end', () => this.#deliver(direction, 0, () => target.end()))
    source.on('close', () => this.#deliver(direction, 0, () => target.destroySoon()))
  }

  /**
   * Nodes detect a dead process by its refused connections, so a proxy must not accept for a port that is closed.
   *
   * @param {import('node:net').Server} server
   * @param {number} port
   */
  async #refuseWhileClosed(server, port) {
    if (!server.listening) return
    server.close()
    for (let isOpen = false; !isOpen && !this.#isClosed;) {
      await pause(PROBE_MS)
      const probe = connect({ host: NODE_HOST, port })
      isOpen = await once(probe, 'connect').then(
        () => true,
        () => false,
      )
      probe.destroy()
    }
    if (!this.#isClosed) server.listen(port, PROXY_HOST)
  }
}
