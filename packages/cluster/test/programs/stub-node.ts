import type { Socket } from 'node:net'
import { KNOWN_FEATURES } from '@walrus-log/core'
import { onTestFinished, vi } from 'vitest'
import { pause } from '#cluster/machine.js'
import { type NodeMethods, runNodeCall } from '#cluster/net/calls/node-calls.js'
import { OpenCalls } from '#cluster/net/calls/open-calls.js'
import { ClientConnections, type ClientConnectionsOptions } from '#cluster/net/client-connections.js'
import { OPENING } from '#cluster/net/wire/binary-protocol.js'
import { type Hello, type Route, VERSIONS } from '#cluster/net/wire/messages.js'
import { refusal } from '#cluster/node/api/appends.js'
import type { Program } from '../world/program.js'
import { addressOf, CLIENT_PORT, type World } from '../world/world.js'

/** How long the main port takes to pass a call on to a thread. */
export const HOP_MS = 100

export const helloOf = (node: number): Hello => ({
  ...VERSIONS,
  node,
  generation: 1,
  disk: 'd',
  cluster: 'c',
  features: KNOWN_FEATURES,
})

/** The state shared by the stub nodes of a cluster, which has one topic, `t`. */
export interface StubCluster {
  nodes: StubNode[]
  /** The current lease of each partition. */
  leases: { holder: number; lease: number }[]
}

/** A node's real client ports in front of fake replicas that only record what arrives. The test decides where each replica is. */
export class StubNode {
  readonly id: number
  readonly program: Program
  readonly routes = new Map<string, Route>()
  /** One entry per append, in order of arrival. `mark` is the first byte of its batches. */
  readonly arrived: { port: number; partition: string; mark: number }[] = []
  /** Partitions whose appends are never answered. */
  readonly hanging = new Set<string>()
  /** This node's outdated view of the cluster's leases, if any. */
  staleLeases: StubCluster['leases'] | undefined
  readonly #world: World
  readonly #cluster: StubCluster

  constructor(world: World, cluster: StubCluster) {
    this.#world = world
    this.#cluster = cluster
    this.id = cluster.nodes.push(this)
    this.program = world.program()
    const leases = (): StubCluster['leases'] => this.staleLeases ?? cluster.leases
    const methods: Partial<NodeMethods> = {
      nodes: () =>
        cluster.nodes.map(({ id, program }) => ({
          id,
          host: addressOf(program.host),
          port: CLIENT_PORT,
          isAlive: true,
        })),
      whereIs: () => ({
        id: 't',
        createdMs: 1,
        holders: leases().map(({ holder: leader }) => leader),
        followers: leases().map(() => []),
      }),
      leaders: (partitions) => partitions.map((key) => ({ ...leases()[Number(key.slice(2))], followers: [] })),
      appendAll: async (partition, firsts, batches) => {
        if (this.routes.has(partition)) await pause(this.program.machine, HOP_MS)
        return this.#append(CLIENT_PORT, partition, firsts, batches)
      },
    }
    listen(this.program, CLIENT_PORT, {
      hello: () => helloOf(this.id),
      answer: (name, args) => runNodeCall(methods, name, args),
      routeOf: (partition) => this.routes.get(partition),
    })
  }

  startThread({ port, key }: Route): Program {
    const thread = this.#world.program(this.program.host)
    const isHere = (partition: string): boolean => this.routes.get(partition)?.port === port
    const appendAll: NodeMethods['appendAll'] = (partition, firsts, batches) => {
      if (!isHere(partition)) throw refusal(partition, 'not-holder')
      return this.#append(port, partition, firsts, batches)
    }
    listen(thread, port, {
      key,
      hello: () => helloOf(this.id),
      answer: (name, args) => runNodeCall({ appendAll }, name, args),
      routeOf: (partition) => (isHere(partition) ? undefined : null),
    })
    return thread
  }

  #append(port: number, partition: string, firsts: boolean[], batches: Uint8Array): number[] | Promise<never> {
    if (this.hanging.has(partition)) return new Promise<never>(() => {})
    if (this.#cluster.leases[Number(partition.slice(2))].holder !== this.id) throw refusal(partition, 'not-holder')
    this.arrived.push({ port, partition, mark: batches[0] })
    return firsts.map(() => batches[0])
  }
}

export function listen(
  { machine, host }: Program,
  port: number,
  options: Omit<ClientConnectionsOptions, 'machine'>,
): void {
  const connections = new ClientConnections({ machine, ...options })
  const accept = (socket: Socket): void => {
    socket.on('error', () => {})
    socket.once('data', (first: Buffer) => {
      socket.pause()
      socket.unshift(first.subarray(OPENING.length))
      connections.accept(socket)
      socket.resume()
    })
  }
  machine.net.createServer(accept).listen(port, addressOf(host), () => {})
}

/** Records the sockets that a program opens from now on. Returns a function that finds them by port. */
export function watchDials({ machine }: Program): (port: number) => Socket[] {
  const { calls, results } = vi.spyOn(machine.net, 'connect').mock
  const portOf = (index: number): number => (calls[index][0] as unknown as Route).port
  return (port) => results.filter((_, index) => portOf(index) === port).map(({ value }) => value)
}

/** Starts recording calls. Returns a function that finds their arguments by call name. */
export function watchCalls(): (name: string) => unknown[][] {
  const spy = vi.spyOn(OpenCalls.prototype, 'ask')
  onTestFinished(() => spy.mockRestore())
  return (name) => spy.mock.calls.filter(([called]) => called === name).map(([, args]) => args)
}
