// Virtual time would not wait for this to load.
import '@walrus-log/actors/internal/log/buffer/watch.js'
import { CURSOR_TOPIC, systemErrorCode } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { seedsOf } from '../../programs/programs.js'
import { World } from '../../world/world.js'
import { SimulatedProcess, withProcesses } from '../simulated-process.js'

const MIB = 1024 * 1024

async function begin(nodes: number) {
  const world = new World(1)
  await world.grow(nodes)
  const connect = () => new SimulatedProcess({ world, seeds: seedsOf(world), timeoutMs: 8000, wakeMs: () => 0 })
  return { world, connect }
}

test('a leader stops a client that does not know of the limit, and its producer loses no sequence', () =>
  withProcesses(async () => {
    const { world, connect } = await begin(1)
    const [unaware, other] = [connect(), connect()]
    const run = <Result>(process: SimulatedProcess, use: Parameters<typeof process.run<Result>>[0]) =>
      world.settled('the calls', process.run(use), 600_000)
    const producer = await run(unaware, async (walrus) =>
      (await walrus.topic('rows')).producer({ producerId: 'writer' }),
    )
    const topic = await run(other, (walrus) => walrus.topic('rows', { bufferBytes: MIB }))
    const append = (bytes: number) =>
      producer
        .append(new Uint8Array(bytes), { sequence: producer.lastSequence + 1 })
        .then(() => 'stored', systemErrorCode)
    await run(unaware, () => producer.ready())
    for (const _ of [1, 2, 3]) expect(await run(unaware, () => append(6 * MIB))).toBe('stored')
    expect(await run(unaware, () => append(1))).toBe('TOPIC_FULL')
    const [metrics] = await Promise.all([world.nodes[0].node!.measure(), world.pass(100)])
    expect(metrics.find(({ name }) => name === 'walrus_buffer_fill_ratio')?.values).toEqual([
      { labels: { topic: 'rows' }, value: expect.closeTo(18) },
    ])
    // Within its timeout, the batch waits for room.
    const waiting = unaware.run(() => append(1))
    await world.pass(2000)
    await run(other, async () => {
      await using consumer = topic.consumer('sink')
      for (let left = 3; left > 0; await consumer.commit()) left -= (await consumer.read({ wait: true })).length
    })
    expect(await world.settled('the append', waiting)).toBe('stored')
    expect(producer.lastSequence).toBe(3)
  }))

test('a trim of a deposed coordinator removes nothing, because its successor may have placed a group', () =>
  withProcesses(async () => {
    const { world, connect } = await begin(3)
    const filled = connect().run(async (walrus) =>
      (await walrus.topic('rows', { bufferBytes: MIB })).append(new Uint8Array(1)),
    )
    await world.settled('the append', filled)
    const leaseOf = (topic: string) => world.serving[0].node!.parts.catalog.chains.get(`${topic}/0`)!.at(-1)!
    const deposed = leaseOf(CURSOR_TOPIC)
    Object.assign(world.nodes[deposed.holder - 1], { isWanted: false })
    world.kill(world.nodes[deposed.holder - 1], false)
    await world.pass(10_000)
    const { holder, number } = leaseOf('rows')
    const { freeBuffer } = world.nodes[holder - 1].node!.parts.dispatcher.parts.methods
    const free = async (lease: number) => freeBuffer!('rows/0', 1, number, lease)
    expect(await world.settled('the trim', free(deposed.number).catch(systemErrorCode))).toBe('ASK_TIMEOUT')
    expect(await world.settled('the trim', free(leaseOf(CURSOR_TOPIC).number))).toBe(0)
  }))
