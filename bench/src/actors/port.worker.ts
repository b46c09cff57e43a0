import { parentPort, workerData } from 'node:worker_threads'
import { type MeshThread, nodesOf, type Start } from './mesh.js'
import { type Node, type Post, WORKLOADS } from './workloads.js'

/** This thread's nodes post `[node, method, value]` messages. If each node has its own thread, a `work` message is just the value. */
const { name, thread, out, in: incoming } = workerData as MeshThread
const { nodes, threads } = WORKLOADS[name]

const peers: Node[] = Array.from({ length: nodes }, (_, node) => {
  const port = out[node % threads]
  const send = (method: string) => (value?: unknown) => port.postMessage([node, method, value])
  const work = nodes === threads ? (value: unknown) => port.postMessage(value) : send('work')
  return { start: send('start'), work, last: send('last'), ping: send('ping'), pong: send('pong'), hop: send('hop') }
})
const post: Post = {
  to: (node) => peers[node],
  ready: async () => {},
  done: () => parentPort!.postMessage('done'),
}
const mine = nodesOf(name, thread, (node) => WORKLOADS[name].makeNode(node, post) as Node)
const only = mine.get(thread)!
for (const port of incoming) {
  port.on('message', (message) => {
    if (Array.isArray(message)) mine.get(message[0])![message[1] as keyof Node](message[2] as never)
    else only.work(message)
  })
}
parentPort!.on('message', ({ node, count }: Start) => mine.get(node)!.start(count))
parentPort!.postMessage('ready')
