import fs from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import type { Consumer } from '#actors/log/groups/consumer.js'
import { GroupService } from '#actors/log/groups/coordinator/group-service.js'
import { partitionSignalOf } from '#actors/log/groups/each/call-signals.js'
import type { Deliver } from '#actors/log/groups/each/each-options.js'
import type { Topic } from '#actors/log/topic.js'
import { Walrus } from '#actors/walrus/walrus.js'
import { expectRefusal, untilPasses } from '../log/fixture.js'
import { newName } from '../suite-log.js'

// The log is opened from the unbundled modules, so that spies on `GroupService` take effect.
const directory = fs.mkdtempSync(path.join(os.tmpdir(), 'walrus-rebalance-'))
let walrus: Walrus
beforeAll(async () => {
  walrus = await Walrus.open(directory, { writerThreadsMax: 1 })
})
afterAll(async () => {
  await walrus.close()
  fs.rmSync(directory, { recursive: true })
})

/** Creates a topic with the record 'old' in each partition. */
async function topicOf(partitions: number): Promise<Topic<string>> {
  const topic = await walrus.topic<string>(newName(), { codec: 'utf8', partitions })
  for (let partition = 0; partition < partitions; partition++) await topic.producer({ partition }).append('old')
  return topic
}

describe('consumer.each()', () => {
  test('keeps consuming a partition whose revocation was cancelled while a call was running', async () => {
    const topic = await topicOf(1)
    await topic.producer().append('next')
    const begun: string[] = []
    let finish = (): void => {}
    const slow = new Promise<void>((resolve) => {
      finish = resolve
    })
    const consumer = topic.consumer('g')
    const running = consumer.each(({ value }) => begun.push(value) === 1 && slow)
    await untilPasses(() => expect(begun).toEqual(['old']))

    const revoked = { partition: 0, generation: 1, offset: 0, isRevoked: true }
    const groupShare = vi.spyOn(GroupService.prototype, 'groupShare').mockResolvedValueOnce([revoked])
    onTestFinished(() => groupShare.mockRestore())
    consumer.notice()
    await consumer.lag()
    consumer.notice()
    await consumer.lag()
    finish()
    await untilPasses(() => expect(begun).toEqual(['old', 'next']))
    await Promise.all([consumer.close(), running])
  })

  test('aborts only the signals of the calls for a partition that it has lost', async () => {
    const topic = await topicOf(2)
    const signals: AbortSignal[][] = []
    const consumer = topic.consumer('g')
    const deliver: Deliver<string> = ({ partition }, context) => {
      signals[partition] = [context.signal, partitionSignalOf(context)]
      return new Promise(() => {})
    }
    const running = consumer.each(deliver, { parallel: 2 })
    await untilPasses(() => expect(consumer.stats().running).toBe(2))
    const kept = { partition: 1, generation: 1, offset: 0, isRevoked: false }
    const groupShare = vi.spyOn(GroupService.prototype, 'groupShare').mockResolvedValue([kept])
    onTestFinished(() => groupShare.mockRestore())
    consumer.notice()
    await untilPasses(() => expect(signals.flat().map(({ aborted }) => aborted)).toEqual([true, true, false, false]))
    await Promise.all([consumer.close(), running])
    expect(signals.flat().every(({ aborted }) => aborted)).toBe(true)
  })

  test('continues with other keys while a long call delays a reassignment, and then releases the partition', async () => {
    const topic = await topicOf(2)
    const handled: string[] = []
    const ends: (() => void)[] = []
    const first = topic.consumer('g')
    const deliver: Deliver<string> = ({ value }) =>
      value === 'old' ? new Promise<void>((resolve) => ends.push(resolve)) : handled.push(value)
    const running = [first.each(deliver, { parallel: 3 })]
    await untilPasses(() => expect(ends).toHaveLength(2))
    const second = topic.consumer('g')
    await second.lag()
    await first.lag()
    running.push(second.each(() => handled.push('moved')))
    await topic.producer({ partition: 1 }).append('other')
    await untilPasses(() => expect(handled).toEqual(['other']))
    for (const end of ends) end()
    await untilPasses(() => expect(first.stats().running).toBe(0))
    await topic.producer({ partition: 1 }).append('later')
    await untilPasses(() => expect(handled).toEqual(['other', 'moved']))
    await Promise.all([first.close(), second.close(), ...running])
  })
})

describe('a consumer whose partition is still held by another member', () => {
  /** Sets up two consumers. The first has a record in flight in both partitions, so it cannot yet release one to the second. */
  async function contested(): Promise<
    Record<'holder' | 'newcomer', Consumer<string>> & { asked: () => Promise<void> }
  > {
    const topic = await topicOf(2)
    const holder = topic.consumer('g', { checkpoint: 'manual' })
    expect(await holder.read()).toHaveLength(2)
    const isAssigned = vi.spyOn(GroupService.prototype, 'isAssigned')
    onTestFinished(() => isAssigned.mockRestore())
    const asked = () => untilPasses(() => expect(isAssigned).toHaveBeenCalled())
    return { holder, newcomer: topic.consumer('g', { follow: false }), asked }
  }

  const jobs: Record<string, (consumer: Consumer<string>) => Promise<unknown[]>> = {
    async each(consumer) {
      const records: unknown[] = []
      await consumer.each((record) => records.push(record))
      return records
    },
    async loop(consumer) {
      const offsets: number[] = []
      for await (const { offset } of consumer) offsets.push(offset)
      return offsets
    },
    read: (consumer) => consumer.read(),
  }

  test.each(Object.keys(jobs))('waits for the partition in %s, even with follow: false', async (job) => {
    const { holder, newcomer, asked } = await contested()
    const done = jobs[job](newcomer)
    await asked()
    await holder.putBack()
    await holder.commit()
    expect(await done).toHaveLength(1)
    await Promise.all([holder.close(), newcomer.close()])
  })

  test.each(Object.keys(jobs))('stops waiting in %s when it is closed', async (job) => {
    const { holder, newcomer, asked } = await contested()
    const done = jobs[job](newcomer)
    await asked()
    await newcomer.close()
    expect(await done).toEqual([])
    await holder.close()
  })

  test('waits for the partition before it completes a seek', async () => {
    const { holder, newcomer, asked } = await contested()
    const sought = newcomer.seek('start')
    await asked()
    await holder.commit()
    await sought
    expect(await newcomer.read()).toMatchObject([{ partition: 1, offset: 0 }])
    await Promise.all([holder.close(), newcomer.close()])
  })

  test('rejects a waiting seek when it is closed', async () => {
    const { holder, newcomer, asked } = await contested()
    const refused = expectRefusal(newcomer.seek('start'), 'CLOSED')
    await asked()
    await Promise.all([newcomer.close(), refused])
    await holder.close()
  })

  test('rejects a seek if no partition is assigned to it', async () => {
    const topic = await topicOf(1)
    await using holder = topic.consumer('g')
    await holder.lag()
    await using surplus = topic.consumer('g')
    await expectRefusal(surplus.seek('start'), 'INVALID_ARGUMENT')
  })
})
