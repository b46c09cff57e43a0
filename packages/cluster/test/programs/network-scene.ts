import { encodeBatch, stampBatch } from '@walrus-log/core'
import { onTestFinished } from 'vitest'
import type { Address } from '#cluster/net/wire/messages.js'
import type { Program } from '../world/program.js'
import { addressOf, CLIENT_PORT, World, type WorldNode } from '../world/world.js'
import { ConnectedProgram } from './connected-program.js'
import { settingOf } from './programs.js'

export const clientAddress = ({ host }: Pick<WorldNode, 'host'>): Address => ({
  host: addressOf(host),
  port: CLIENT_PORT,
})

/** A settled cluster, and a client that has opened the topic `jobs`. */
export async function networkScene(size: number, timeoutMs: number, dataThreads = 1) {
  const lines: string[] = []
  const world = new World(1, (line) => lines.push(line))
  world.ways.threads = dataThreads
  while (world.nodes.length < size) world.add()
  await world.until('all nodes serve', () => world.serving.length === size)
  await world.pass(4000)
  const threads: Program[] = []
  const startProgram = world.program.bind(world)
  world.program = (host) => {
    threads.push(startProgram(host))
    return threads.at(-1)!
  }
  const client = new ConnectedProgram(settingOf(world, timeoutMs))
  world.program = startProgram
  onTestFinished(() => client.log.kill())
  const done = <Value>(promise: Promise<Value>): Promise<Value> => world.settled('the call completes', promise, 300_000)
  const topic = await done(client.open('jobs'))
  const leader = world.nodes[(await done(world.serving[0].node!.parts.reads.partitionStatus('jobs', 0))).holder - 1]
  /** Stops the client's process, as SIGSTOP does. Returns a function that resumes it. */
  const freeze = (): (() => void) => {
    const stopped = threads.map((program) => ({ id: 0, program }) as WorldNode)
    for (const thread of stopped) world.pause(thread)
    return () => {
      for (const thread of stopped) world.unpause(thread)
    }
  }
  return { world, lines, client, host: client.program.host, topic, leader, done, freeze }
}

/** The first batch of an unnamed producer, with one record of `valueBytes`. */
export function batchWith(valueBytes: number): Uint8Array {
  const origin = { producerId: 2 ** 52 + 2 ** 51 + 2 ** 50 + 1, producerEpoch: 0, sequenceFirst: 0, timestampMs: 1 }
  const { region, length } = encodeBatch([{ value: Buffer.alloc(valueBytes, 'x') }], origin)
  stampBatch(region, 0, { baseOffset: 0, acknowledgedOffset: 0, leaseEpoch: 0, segmentId: 0 })
  return region.u8.slice(0, length)
}
