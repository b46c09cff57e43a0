import { afterAll, onTestFinished } from 'vitest'
import { Cluster, Walrus } from 'walrus-log'
import type { Rights } from '#cluster/security/access.js'
import { NodeProcesses } from '../../packages/cluster/test/nodes/node-processes.js'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'

/** The backend of a `Walrus`. All tests share one of each kind, so each test needs unique topic and actor names. */
export interface Host {
  readonly kind: 'log' | 'shared log' | 'cluster' | 'secured cluster'
  /** `rights` are the documented rights for the test's operations. On a secured cluster, the client has only these. */
  walrus(rights: Partial<Rights>): Promise<Walrus>
  /** Acts like another process of the same log. */
  peer?(): Promise<Walrus>
}

/** The rights to produce to a topic and consume it in the given groups. */
export const uses = (topic: string, ...group: string[]): Partial<Rights> => ({
  produce: [topic],
  consume: [topic],
  group,
})

export interface ClusterHost extends Host {
  walrus(): Promise<Walrus>
  nodes(): Promise<NodeProcesses>
  /** The client addresses of all nodes. */
  addresses(): Promise<string[]>
  /** Connects a separate client, which is closed when the test ends. */
  connect(options?: Parameters<typeof Cluster.connect>[1]): Promise<Walrus>
}

/** Creates a fixture on first use, and cleans it up after the last test of the file. */
function shared<Value>(
  make: (atEnd: (clean: () => Promise<void> | void) => void) => Promise<Value>,
): () => Promise<Value> {
  const cleanups: (() => Promise<void> | void)[] = []
  let made: Promise<Value> | undefined
  afterAll(async () => {
    await made
    for (const clean of cleanups.reverse()) await clean()
  })
  return () => {
    made ??= make((clean) => cleanups.push(clean))
    return made
  }
}

export function logHost(): Host {
  const walrus = shared(async (atEnd) => {
    const opened = await Walrus.open(temporaryDirectory(atEnd), { writerThreadsMax: 1 })
    atEnd(() => opened.close())
    return opened
  })
  return { kind: 'log', walrus }
}

/** The tests use the second opener of the directory, whose calls go through the socket. */
export function sharedLogHost(): Host {
  const both = shared(async (atEnd) => {
    const directory = temporaryDirectory(atEnd)
    const owner = await Walrus.open(directory, { shared: true, writerThreadsMax: 1 })
    atEnd(() => owner.close())
    const opened = await Walrus.open(directory, { shared: true })
    atEnd(() => opened.close())
    return { owner, opened }
  })
  return { kind: 'shared log', walrus: async () => (await both()).opened, peer: async () => (await both()).owner }
}

/** Three `walrus serve` processes. A test that stops a node must restart it. */
export function clusterHost(): ClusterHost {
  const started = shared(async (atEnd) => {
    const nodes = new NodeProcesses(atEnd)
    await nodes.startAll(3)
    const addresses = [...nodes.places.values()].map(({ clientPort }) => `127.0.0.1:${clientPort}`)
    const walrus = await Cluster.connect(addresses.slice(0, 1))
    atEnd(() => walrus.close())
    return { nodes, addresses, walrus }
  })
  const peer = shared(async (atEnd) => {
    const walrus = await Cluster.connect((await started()).addresses)
    atEnd(() => walrus.close())
    return walrus
  })
  return {
    kind: 'cluster',
    peer,
    walrus: async () => (await started()).walrus,
    addresses: async () => (await started()).addresses,
    async nodes() {
      const { nodes } = await started()
      nodes.reportFailure()
      return nodes
    },
    async connect(options) {
      const walrus = await Cluster.connect((await started()).addresses, options)
      onTestFinished(() => walrus.close().catch(() => {}))
      return walrus
    },
  }
}

export interface SecuredHost extends Host {
  nodes(): Promise<NodeProcesses>
  addresses(): Promise<string[]>
  /** Creates a token with a unique name. */
  token(rights: Partial<Rights>): Promise<string>
}

/** Three processes of `walrus serve --secret-file`. Each test gets its own token and client. */
export function securedHost(): SecuredHost {
  const started = shared(async (atEnd) => {
    const nodes = new NodeProcesses(atEnd).secured()
    await nodes.startAll(3)
    return nodes
  })
  let tokens = 0
  const host: SecuredHost = {
    kind: 'secured cluster',
    nodes: started,
    addresses: async () => [...(await started()).places.values()].map(({ clientPort }) => `127.0.0.1:${clientPort}`),
    token: async (rights) => (await started()).token(`test-${++tokens}`, rights),
    async walrus(rights) {
      const walrus = await Cluster.connect(await host.addresses(), { token: await host.token(rights) })
      onTestFinished(() => walrus.close().catch(() => {}))
      return walrus
    },
  }
  return host
}

export const programUrl = (name: string): URL => new URL(`./programs/${name}.js`, import.meta.url)
