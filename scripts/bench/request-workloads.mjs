// One build's appends in a server, for bench-requests.mjs: `node request-workloads.mjs BUILD DIRECTORY NODES PROCESSES`.
// The clients are in this process too. Each request is one byte on a socket, so it arrives in a callback of its own.

import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { awaited, importBuild, serve } from './workload-parts.mjs'

const CONNECTIONS = 64
const PARTITIONS = 8
const KEYS = 1000
const VALUE = { url: 'https://example.org/pages/1', agent: 'x'.repeat(100) }

const [build, directory, nodes, processes] = process.argv.slice(2)
const { Cluster, Walrus } = await importBuild(build)
const shared = processes !== '1'
const walrus = nodes ? await Cluster.connect(nodes.split(',')) : await Walrus.open(directory, { shared })
const topic = await walrus.topic('requests', { codec: 'json', partitions: PARTITIONS })

/** @param {number} connections @param {() => Promise<unknown>} handle @returns {Promise<import('./workload-parts.mjs').Measure>} */
async function serving(connections, handle) {
  const server = createServer({ noDelay: true }, (socket) =>
    socket.on('data', () => handle().then(() => socket.write('.'))),
  )
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = /** @type {import('node:net').AddressInfo} */ (server.address())
  /** @type {((value?: unknown) => void)[]} */
  const onAnswer = []
  const sockets = Array.from({ length: connections }, (_, client) =>
    connect({ host: '127.0.0.1', port, noDelay: true }).on('data', () => onAnswer[client]()),
  )
  return awaited(connections, (client) => {
    sockets[client].write('.')
    return new Promise((resolve) => (onAnswer[client] = resolve))
  })
}

let requests = 0
const keyed = () => ({ key: `k${requests++ % KEYS}` })
const calls = {
  append: () => topic.append(VALUE),
  'keyed append': () => topic.append(VALUE, keyed()),
  appendBatch: () => topic.appendBatch([VALUE, VALUE]),
  'keyed appendBatch': () => topic.appendBatch([VALUE, VALUE], keyed()),
}
/** @type {import('./workload-parts.mjs').Workloads} */
const workloads = {}
for (const connections of [CONNECTIONS, 4])
  for (const [name, call] of Object.entries(calls))
    workloads[`${name}-${connections}`] = () => serving(connections, call)
serve(workloads)
