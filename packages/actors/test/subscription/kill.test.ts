import { once } from 'node:events'
import { expect, test } from 'vitest'
import type { ActorRef } from '#actors/index.js'
import { timesOf } from '../../../core/test/support/stride.js'
import { openLog, randomOf, readAll, startProcess, temporaryDirectory, workerUrl } from '../log/fixture.js'

const KILLS = Number(process.env['WALRUS_KILLS'] ?? timesOf(2, 10))

interface Followed {
  sum: number
  next: Record<number, number>
}

test('after repeated kill -9, a subscribed journaled actor has counted each record exactly once', async () => {
  const random = randomOf('subscription kill')
  const directory = temporaryDirectory()
  /** The number of records that the actor has reported as counted. */
  let reported = 0
  for (let run = 0; run < KILLS; run++) {
    const child = startProcess('follow-process', { directory })
    const killAfter = reported + 20 + random() * 1_000
    child.on('message', (message) => {
      reported = Object.values((message as Followed).next).reduce((sum, next) => sum + next, 0)
      if (reported >= killAfter) child.kill('SIGKILL')
    })
    await once(child, 'close')
    expect(child.signalCode).toBe('SIGKILL')

    const walrus = await openLog(directory)
    const topic = await walrus.topic<number>('numbers')
    const records = await readAll(topic)
    const url = new URL('journal-follower.js', new URL('.', workerUrl('')))
    const ref = (await walrus.spawn(url, { name: 'follower' })) as unknown as ActorRef<{ look(): Followed }>
    const { sum, next } = await ref.ask.look()
    const counted = records.filter(({ partition, offset }) => offset < (next[partition] ?? 0))
    expect(sum).toBe(counted.reduce((total, { value }) => total + value, 0))
    expect(counted.length).toBeGreaterThanOrEqual(reported)
    // The group's cursor is never ahead of the actor's state.
    const { groups } = await topic.stats()
    for (const { partition, cursor } of groups.find(({ group }) => group === 'g')?.partitions ?? []) {
      expect(cursor).toBeLessThanOrEqual(next[partition] ?? 0)
    }
    await walrus.close()
  }
})
