import { Walrus } from '@walrus-log/actors'
import { afterAll } from 'vitest'
import { listenKafka } from '#kafka/index.js'
import { Cluster } from '../../../cluster/dist/index.js'
import { NodeProcesses, until } from '../../../cluster/test/nodes/node-processes.js'
import { reservePort } from '../../../cluster/test/support/ports.js'
import { type AtEnd, temporaryDirectory } from '../../../cluster/test/support/temporary.js'

export interface Server {
  /** The address of a Kafka listener. */
  address: string
  /** A native client for the same topics. */
  walrus: Walrus
}

export interface Host {
  kind: 'an embedded log' | 'three nodes'
  brokers: number
  server(): Promise<Server>
}

/** Calls `make` on first use, and caches the result. */
export function lazy<Value>(make: () => Promise<Value>): () => Promise<Value> {
  let made: Promise<Value> | undefined
  return () => (made ??= make())
}

/** Cleans up after the last test of the enclosing suite, in reverse order. */
export function atSuiteEnd(): AtEnd {
  const cleanups: (() => Promise<void> | void)[] = []
  afterAll(async () => {
    for (const clean of cleanups.reverse()) await clean()
  }, 180_000)
  return (clean) => void cleanups.push(clean)
}

export function embeddedHost(atEnd: AtEnd): Host {
  const server = lazy(async () => {
    const walrus = await Walrus.open(temporaryDirectory(atEnd))
    atEnd(() => walrus.close())
    const kafka = await listenKafka(walrus, { port: 0 })
    atEnd(() => kafka.close())
    return { address: kafka.address, walrus }
  })
  return { kind: 'an embedded log', brokers: 1, server }
}

/** Concurrent tests share these nodes, so there is no single current test to report a failure to. */
class SharedNodes extends NodeProcesses {
  override reportFailure(): void {}
}

export function clusterHost(atEnd: AtEnd): Host {
  const server = lazy(async () => {
    const nodes = new SharedNodes(atEnd)
    // Other tests lower these two settings. Use their defaults here.
    const env = { WALRUS_MAX_SEGMENT_ENTRIES: undefined, WALRUS_MONITOR_CHECK_MS: undefined }
    const ports = [await reservePort(), await reservePort(), await reservePort()]
    const start = (id: number) =>
      nodes.start(id, { env, flags: ['--kafka-port', String(ports[id - 1])], ...(id > 1 && { join: 1 }) })
    await start(1)
    await Promise.all([start(2), start(3)])
    for (const id of [1, 2, 3])
      await until(`node ${id} knows all nodes`, async () => (await nodes.status(id)).nodes.length === 3)
    const walrus = await Cluster.connect(nodes.addresses())
    atEnd(() => walrus.close())
    return { address: `127.0.0.1:${ports[0]}`, walrus }
  })
  return { kind: 'three nodes', brokers: 3, server }
}
