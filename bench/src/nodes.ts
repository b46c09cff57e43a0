import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import { connect } from 'node:net'
import { COMMAND_FILE, launchNode } from '@walrus-log/test/launch-node'
import type { Walrus } from 'walrus-log'
import { Cluster } from 'walrus-log'

export const COMMAND = COMMAND_FILE

export interface ServedNode {
  process: ChildProcess
  clientPort: number
  raftPort: number
}

/** A cluster of `walrus serve` processes on this host. */
export class ServedCluster {
  readonly nodes = new Map<number, ServedNode>()
  readonly #directory: string
  readonly #flags: readonly string[]

  constructor(directory: string, flags: readonly string[] = []) {
    this.#directory = directory
    this.#flags = flags
    process.on('exit', () => this.#kill())
  }

  async start(id: number): Promise<void> {
    const [member] = this.nodes.values()
    const { child, ready } = launchNode({ id, dataDir: this.#directory, joinPort: member?.raftPort }, this.#flags)
    this.nodes.set(id, { process: child, ...(await ready) })
  }

  get processIds(): number[] {
    return [...this.nodes.values()].map((node) => node.process.pid!)
  }

  ask(id: number, request: string): Promise<string> {
    return askNode(this.nodes.get(id)!.clientPort, request)
  }

  async leaderOf(topic: string): Promise<number> {
    const [id] = this.nodes.keys()
    return JSON.parse(await this.ask(id, `STATE ${topic}`)).leader_node
  }

  async kill(id: number): Promise<void> {
    const { process: child } = this.nodes.get(id)!
    this.nodes.delete(id)
    child.kill('SIGKILL')
    await once(child, 'exit')
  }

  #kill(): void {
    for (const { process: child } of this.nodes.values()) child.kill('SIGKILL')
  }

  async end(): Promise<void> {
    for (const id of [...this.nodes.keys()]) await this.kill(id)
  }
}

/** The timeout is long, so that a busy machine slows a run down without failing it. */
const TIMEOUT_MS = 300_000

/** Starts three nodes in a new directory, calls `use` with a connected client, and cleans up. */
export async function withCluster<Result>(
  directory: string,
  flags: readonly string[],
  use: (walrus: Walrus, cluster: ServedCluster) => Promise<Result>,
  credentials?: (addresses: string[]) => Promise<{ token: string }>,
): Promise<Result> {
  const cluster = new ServedCluster(directory, flags)
  try {
    for (const id of [1, 2, 3]) await cluster.start(id)
    const addresses = [...cluster.nodes.values()].map(({ clientPort }) => `127.0.0.1:${clientPort}`)
    const walrus = await Cluster.connect(addresses, { timeoutMs: TIMEOUT_MS, ...(await credentials?.(addresses)) })
    try {
      return await use(walrus, cluster)
    } finally {
      await walrus.close()
    }
  } finally {
    await cluster.end()
    await rm(directory, { recursive: true, force: true })
  }
}

/** Sends one text-protocol request to the local node on `port`. */
export async function askNode(port: number, request: string): Promise<string> {
  const socket = connect({ host: '127.0.0.1', port })
  const length = Buffer.alloc(4)
  length.writeUInt32LE(Buffer.byteLength(request))
  socket.write(Buffer.concat([length, Buffer.from(request)]))
  const [answer] = (await once(socket, 'data')) as [Buffer]
  socket.destroy()
  return answer.toString('utf8', 4)
}
