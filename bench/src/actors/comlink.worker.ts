import { parentPort, workerData } from 'node:worker_threads'
import { expose, nodeEndpoint, wrap } from './comlink.js'
import { type MeshThread, nodesOf, type Start } from './mesh.js'
import { type Node, type Post, WORKLOADS } from './workloads.js'

/** The interface that each thread exposes to the others. */
interface Thread {
  take(node: number, method: keyof Node, value: unknown): void
}

/** This thread's nodes call their peers through comlink, without awaiting the results. */
const { name, thread, out, in: incoming } = workerData as MeshThread
const { nodes, threads } = WORKLOADS[name]

const fail = (error: unknown): never => {
  throw error
}
const remotes = out.map((port) => wrap<Thread>(nodeEndpoint(port)))
const peers: Node[] = Array.from({ length: nodes }, (_, node) => {
  const remote = remotes[node % threads]
  const send = (method: keyof Node) => (value?: unknown) => void remote.take(node, method, value).catch(fail)
  return {
    start: send('start'),
    work: send('work'),
    last: send('last'),
    ping: send('ping'),
    pong: send('pong'),
    hop: send('hop'),
  }
})
const post: Post = {
  to: (node) => peers[node],
  ready: async () => {},
  done: () => parentPort!.postMessage('done'),
}
const mine = nodesOf(name, thread, (node) => WORKLOADS[name].makeNode(node, post) as Node)
const exposed: Thread = {
  take(node, method, value) {
    mine.get(node)![method](value as never)
  },
}
for (const port of incoming) expose(exposed, nodeEndpoint(port))
parentPort!.on('message', ({ node, count }: Start) => mine.get(node)!.start(count))
parentPort!.postMessage('ready')
