import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { COMMAND } from '../../nodes.js'
import * as kafka from '../peer/kafka.js'
import * as nats from '../peer/nats.js'
import type { Command, ServerPlan } from '../peer.js'
import { SetUpError, type SetUpTools } from '../set-up/tools.js'

export const WORKLOADS = ['1', '16', '100', 'pipelined', 'kill', 'topics'] as const
export type Workload = (typeof WORKLOADS)[number]

/** The directory that the three nodes share, and each node's client port and peer port. */
export interface Places {
  directory: string
  clients: number[]
  peers: number[]
}

export interface Contender {
  /** The name for `--only`. */
  name: string
  title: string
  version?: string
  /** Text for the page: how the system is configured, and when it syncs. */
  about: string
  workloads: readonly Workload[]
  /** JIT warm-up time per topic. Each workload is warmed up on three topics. */
  warmUpSeconds: number
  /** Entries in flight per pipelining client. Default: 1,000. */
  depth?: number
  /** True for a minimal baseline server. It does not support reads, so it is verified by comparing its files. */
  isBare?: boolean
  /** Throws `SetUpError` if the contender cannot be built. `index` is the zero-based node number. */
  setUp(
    tools: SetUpTools,
  ): Promise<{ node(index: number, places: Places): ServerPlan; driver(places: Places): Command }>
}

const WRITES = ['1', '16', '100', 'pipelined'] as const
const ETCD_VERSION = '3.7.5'

const at = (port: number): string => `127.0.0.1:${port}`
const beside = (file: string): string => fileURLToPath(new URL(file, import.meta.url))
const command = (file: string, ...words: (string | number)[]): Command => ({ file, arguments: words.map(String) })
const flags = (given: object): string[] => Object.entries(given).map(([name, value]) => `--${name}=${value}`)

async function buildGo(tools: SetUpTools, name: string, what: string): Promise<string> {
  const environment = { GOFLAGS: '-mod=readonly' }
  const build = (cwd: string) => tools.run('go', ['build', '-o', 'built', what], { cwd, environment })
  return join(await tools.prepared(name, async (folder) => void (await build(folder))), 'built')
}

async function goDriver(tools: SetUpTools, system: string): Promise<(places: Places) => Command> {
  const file = await buildGo(tools, 'cluster-driver', '.')
  return ({ clients }) => command(file, system, clients.map(at).join())
}

/** The original Walrus takes the same flags. */
const servedBy =
  (file: string, ...words: string[]) =>
  (index: number, { directory, clients, peers }: Places): ServerPlan => {
    const own = {
      'node-id': index + 1,
      'data-dir': directory,
      'client-port': clients[index],
      'raft-port': peers[index],
    }
    return { command: command(file, ...words, ...flags(index === 0 ? own : { ...own, join: at(peers[0]) })) }
  }

const bareBy =
  (file: string, ...words: string[]) =>
  (index: number, { clients }: Places): ServerPlan => ({
    command: command(file, ...words, index + 1, ...(index === 0 ? clients : [clients[index]])),
    // Do not probe a follower's port, because a follower assumes that its first connection comes from the leader.
    ...(index > 0 && { isReady: async () => true }),
  })

export const CONTENDERS: readonly Contender[] = [
  {
    name: 'bare',
    title: 'bare loop in C',
    about: 'only sends, writes, syncs and replies, without checksums, offsets, topics or recovery. Clients in Go',
    workloads: WRITES,
    warmUpSeconds: 0.1,
    isBare: true,
    async setUp(tools) {
      const build = async (cwd: string) =>
        void (await tools.run('cc', ['-std=gnu23', '-O2', '-o', 'bare', 'bare.c'], { cwd }))
      const folder = await tools.prepared('bare-cluster', build)
      return { node: bareBy(join(folder, 'bare')), driver: await goDriver(tools, 'bare') }
    },
  },
  {
    name: 'bare-node',
    title: 'bare loop in Node',
    about: 'the same, with one thread per node, which blocks during each sync. Clients in Go',
    workloads: WRITES,
    warmUpSeconds: 1,
    isBare: true,
    setUp: async (tools) => ({
      node: bareBy(process.execPath, beside('bare-node.js')),
      driver: await goDriver(tools, 'bare'),
    }),
  },
  {
    name: 'walrus',
    title: 'Walrus for Node, binary protocol',
    about:
      '`walrus serve` with default settings. Each client is a separate producer. All run in one process, which sends records over one connection per node. With waiting clients, **it syncs less often than the bare loops**: in both, two replicas sync before each acknowledgement, but here the third syncs only every 50 ms or 256 KiB',
    workloads: WORKLOADS,
    warmUpSeconds: 7,
    setUp: async () => ({
      node: servedBy(process.execPath, COMMAND, 'serve'),
      driver: ({ clients }) => command(process.execPath, beside('program-driver.js'), ...clients.map(at)),
    }),
  },
  {
    name: 'walrus-text',
    title: 'Walrus for Node, text protocol',
    about: 'the same nodes. Clients in Go, which read back with `GET`',
    workloads: ['1', '16', '100'],
    warmUpSeconds: 7,
    setUp: async (tools) => ({
      node: servedBy(process.execPath, COMMAND, 'serve'),
      driver: await goDriver(tools, 'text'),
    }),
  },
  {
    name: 'kafka',
    title: 'Kafka',
    version: kafka.VERSION,
    about:
      'combined brokers and controllers, with the 1 GiB heaps that its start scripts set. `flush.messages=1`, `acks=all`: it waits for all three replicas to sync, whereas the others wait for two. Uses its Java client, with `linger.ms` 0, or 5 and batches of 256 KiB when pipelining',
    workloads: [...WRITES, 'topics'],
    warmUpSeconds: 7,
    async setUp(tools) {
      const classes = kafka.classPathOf(await kafka.prepareKafka(tools))
      const java = (...words: string[]) => command('java', ...kafka.JVM, '-cp', classes, ...words)
      const node = (index: number, { directory, clients, peers }: Places): ServerPlan => {
        const file = join(directory, `${index}.properties`)
        const settings = [
          'process.roles=broker,controller',
          `node.id=${index}`,
          `controller.quorum.voters=${peers.map((port, id) => `${id}@${at(port)}`)}`,
          `listeners=PLAINTEXT://${at(clients[index])},CONTROLLER://${at(peers[index])}`,
          'controller.listener.names=CONTROLLER',
          `log.dirs=${join(directory, `${index}`)}`,
        ]
        async function before(): Promise<void> {
          writeFileSync(file, settings.join('\n'))
          const format = java('kafka.tools.StorageTool', 'format', '-t', kafka.CLUSTER_ID, '-c', file)
          await promisify(execFile)(format.file, format.arguments)
        }
        return { command: java(...kafka.HEAP, 'kafka.Kafka', file), before }
      }
      return { node, driver: ({ clients }) => java('-Xmx1g', 'ClusterDriver', clients.map(at).join()) }
    },
  },
  {
    name: 'nats',
    title: 'NATS JetStream',
    version: nats.VERSION,
    about: 'file streams with three replicas, and `sync_interval: always`. Uses its Go client',
    workloads: [...WRITES, 'topics'],
    warmUpSeconds: 0.1,
    async setUp(tools) {
      const server = join(await nats.prepareNats(tools), 'bin/nats-server')
      const node = (index: number, { directory, clients, peers }: Places): ServerPlan => {
        const file = join(directory, `${index}.conf`)
        const settings = {
          server_name: `${index}`,
          listen: at(clients[index]),
          jetstream: { store_dir: join(directory, `${index}`), sync_interval: 'always' },
          cluster: { name: 'bench', listen: at(peers[index]), routes: peers.map((port) => `nats://${at(port)}`) },
        }
        return {
          command: command(server, '-c', file),
          before: async () => writeFileSync(file, JSON.stringify(settings)),
        }
      }
      return { node, driver: await goDriver(tools, 'nats') }
    },
  },
  {
    name: 'etcd',
    title: 'etcd',
    version: ETCD_VERSION,
    about:
      'default settings, with which it syncs its log. Each entry is a new key. Uses its Go client, with 400 entries in flight per client, because etcd rejects more than 5,000 in total',
    workloads: WRITES,
    warmUpSeconds: 0.1,
    depth: 400,
    async setUp(tools) {
      const server = await buildGo(tools, 'etcd', 'go.etcd.io/etcd/server/v3')
      const node = (index: number, { clients, peers }: Places): ServerPlan => {
        const [client, peer] = [clients, peers].map((ports) => `http://${at(ports[index])}`)
        const settings = {
          name: index,
          'listen-client-urls': client,
          'advertise-client-urls': client,
          'listen-peer-urls': peer,
          'initial-advertise-peer-urls': peer,
          'initial-cluster': peers.map((port, name) => `${name}=http://${at(port)}`),
        }
        return { command: command(server, ...flags(settings)) }
      }
      return { node, driver: await goDriver(tools, 'etcd') }
    },
  },
  {
    name: 'original',
    title: 'Walrus (Rust)',
    about: '`distributed-walrus`, which keeps an entry on one node only',
    workloads: ['1', '16', '100'],
    warmUpSeconds: 0.1,
    async setUp() {
      throw new SetUpError(
        'its cluster, `distributed-walrus`, is not on crates.io, and peers are built from package registries only',
      )
    },
  },
]
