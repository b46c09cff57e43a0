// Transactions on one host under faults that last. After the advised remedy, every committed record must be appended once, in order and in time.

import { encodeCursor, systemErrorCode } from '@walrus-log/core'
import { describe, expect, test } from 'vitest'
import type { KafkaSender, ProducerEpoch } from '#actors/log/transaction/protocol.js'
import { runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { LedgerWorld, recordFor, TOPICS } from './ledger-world.js'
import { numbers } from './support.js'

/** The manual's bound. */
const RETRY_MS = 5000
const STAGES = 4
const INPUTS = 25
const FAULT_MS = 20_000
const MIB = 1024 * 1024

const cursorOf = (stage: number) => ({ group: `g${stage}`, topic: 'inputs', createdMs: 1, partition: 0, generation: 1 })

/** Commits each input to both topics with its cursor. After an error it is started again, and continues at the committed cursor. */
async function runStage(world: LedgerWorld, stage: number): Promise<void> {
  const cursor = cursorOf(stage)
  world.table.maybeTake({ ...cursor, offset: 0, version: -1 })
  for (let start = 0; ; start++) {
    const { coordinator } = world
    try {
      await coordinator.settle(cursor.group)
      for (let { offset } = world.table.get(cursor)!; offset < INPUTS; offset++) {
        const batches = TOPICS.map((topic) => recordFor(topic, `<${stage} ${offset}>`))
        const cursors = [encodeCursor({ ...cursor, offset: offset + 1 })]
        const request = { name: `${stage} ${start}`, number: offset, dateMs: 0, awaitsRecords: false }
        await coordinator.commit({ ...request, batches, source: cursor, cursors })
      }
      return
    } catch (error) {
      expect(systemErrorCode(error)).toMatch(/^(CLOSED|DISK_FULL|SEGMENT_CORRUPT|ASK_TIMEOUT|UNKNOWN_OUTCOME)$/)
      await world.clock.sleep(500)
    }
  }
}

/** Restarts with damage in values of which some are committed, but not appended. Returns their contents. */
async function damageBacklog(world: LedgerWorld): Promise<string> {
  world.refusing.add('b')
  await world.clock.pass(500)
  world.refusing.clear()
  const { first, next } = world.staged.ends
  for (let count = 1 + world.below(3); count > 0; count--)
    world.damaged.add(next - 1 - world.below(Math.min(next - first, 3 * STAGES)))
  const contents = [...world.damaged].map((offset) => Buffer.from(world.staged.read(offset, 1)!).toString()).join()
  world.restart()
  await world.clock.pass(FAULT_MS)
  expect(world.failures.at(-1)).toContain('SEGMENT_CORRUPT')
  return contents
}

/** Each lets a fault last, and applies its remedy. It resolves to the contents of what that has given up. */
const FAULTS: Record<string, (world: LedgerWorld) => Promise<string>> = {
  async 'a damaged value that is repaired'(world) {
    const lost = await damageBacklog(world)
    world.isRepaired = true
    world.restart()
    await world.clock.pass(RETRY_MS)
    expect(world.failures).toContainEqual(expect.stringContaining('__walrus_staged has lost offsets'))
    return lost
  },

  async 'damage that is undone'(world) {
    await damageBacklog(world)
    world.damaged.clear()
    return ''
  },

  async 'a disk that another program has filled'(world) {
    world.diskBytes = world.usedBytes
    if (world.below(2) === 0) world.restart()
    for (let ms = 0; ms < FAULT_MS; ms += 100) {
      await world.clock.pass(100)
      world.diskBytes = world.usedBytes
    }
    world.diskBytes = Number.POSITIVE_INFINITY
    return ''
  },

  async 'commits of 40 ms'(world) {
    world.commitMs = 40
    return ''
  },

  async 'a blocked thread'({ clock }) {
    clock.moveTo(clock.nowMs() + 120_000)
    return ''
  },

  async 'an output that keeps refusing'(world) {
    world.refusing.add('b')
    await world.clock.pass(FAULT_MS)
    world.refusing.clear()
    return ''
  },

  async 'restarts in the middle of a backlog'(world) {
    for (let restarts = 0; restarts < 5; restarts++) {
      world.restart()
      await world.clock.pass(500 + world.below(40))
    }
    return ''
  },
}

async function runStory(seed: number, fault: (world: LedgerWorld) => Promise<string>): Promise<void> {
  const world = new LedgerWorld(seed)
  const stages = Promise.all(numbers(STAGES).map((stage) => runStage(world, stage)))
  await world.clock.pass(30 + world.below(50))
  const lost = await fault(world)
  const inputsOf = (stage: number, count: number): string[] =>
    numbers(count)
      .map((offset) => `<${stage} ${offset}>`)
      .filter((text) => !lost.includes(text))
  const committed = numbers(STAGES).flatMap((stage) => inputsOf(stage, world.table.get(cursorOf(stage))!.offset))
  await world.clock.pass(RETRY_MS)
  for (const topic of TOPICS) expect(world.textsOf(topic)).toEqual(expect.arrayContaining(committed))
  await world.clock.run(stages, INPUTS * 3 * world.commitMs)
  await world.clock.pass(RETRY_MS)
  const [a, b] = TOPICS.map((topic) => world.textsOf(topic))
  for (const texts of [a, b]) expect(texts.length, 'no record is appended twice').toBe(new Set(texts).size)
  const healthy = a.filter((text) => !lost.includes(text))
  expect(b.filter((text) => !lost.includes(text))).toEqual(healthy)
  for (const stage of numbers(STAGES))
    expect(healthy.filter((text) => text.startsWith(`<${stage} `))).toEqual(inputsOf(stage, INPUTS))
  await world.clock.pass(60_000)
  expect(world.staged.size.bytes, 'the staging topic is trimmed').toBe(0)
}

test.each(Object.keys(FAULTS))('stages make progress after the remedy for: %s', async (name) => {
  const usual = { from: 1, seeds: 3, only: 'transaction/progress' }
  expect((await runSeeds(usual, (seed) => runStory(seed, FAULTS[name]))).failed).toEqual([])
})

describe("a Kafka producer's open transaction", () => {
  const TIMEOUT_MS = 60_000

  async function producerOf(world: LedgerWorld) {
    const { clock } = world
    const epoch = await clock.run(world.coordinator.kafka.init({ name: 'k', producerId: -1, epoch: -1 }, TIMEOUT_MS))
    const sender: KafkaSender = { name: 'k', ...(epoch as ProducerEpoch) }
    return {
      send: (sequence: number, bytes = 0) =>
        clock.run(world.coordinator.kafka.produce(sender, sequence, [recordFor('a', `${sequence}`, bytes)], true)),
      commit: () => clock.run(world.coordinator.kafka.end(sender, 'commit', null, false)),
    }
  }

  test('cannot commit without a value that a repair has skipped, even once that gap is trimmed', async () => {
    const world = new LedgerWorld(1)
    const { send, commit } = await producerOf(world)
    for (const sequence of numbers(3)) await send(sequence)
    world.damaged.add(0)
    world.isRepaired = true
    world.restart()
    await world.clock.pass(RETRY_MS)
    expect(world.staged.ends.first).toBeGreaterThan(0)
    world.restart()
    expect([await commit(), world.textsOf('a')]).toEqual(['fenced', []])
  })

  test.each(['commits', 'times out'])('that has filled the disk frees it when it %s', async (how) => {
    const world = new LedgerWorld(1)
    world.diskBytes = 80 * MIB
    const { send, commit } = await producerOf(world)
    let count = 0
    const fill = async (): Promise<never> => {
      for (; ; count++) await send(count, MIB)
    }
    await expect(fill()).rejects.toMatchObject({ code: 'DISK_FULL' })
    expect(count).toBeGreaterThan(40)
    world.restart()
    if (how === 'commits') expect(await commit()).toMatchObject({ epoch: 0 })
    else await world.clock.pass(TIMEOUT_MS)
    await world.clock.pass(RETRY_MS)
    expect(world.textsOf('a')).toEqual(how === 'commits' ? numbers(count).map(String) : [])
    expect(world.staged.size.bytes).toBe(0)
  })
})
