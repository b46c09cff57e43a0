import { once } from 'node:events'
import { expect, test } from 'vitest'
import { timesOf } from '../../../core/test/support/stride.js'
import { openLog, randomOf, readAll, startProcess, temporaryDirectory } from './fixture.js'

const KILLS = Number(process.env['WALRUS_KILLS'] ?? timesOf(3, 20))

/** An acknowledgement, as reported by the child process. */
interface Acknowledged {
  topic: string
  run: number
  producer: number
  partition: number
  offset: number
  index: number
}

test('after repeated kill -9 at random moments, every acknowledged record is stored once and in order', async () => {
  const random = randomOf('kill')
  const directory = temporaryDirectory()
  const acknowledged: Acknowledged[] = []
  for (let run = 0; run < KILLS; run++) {
    const child = startProcess('ingest', { directory, run })
    const killAfter = 1 + Math.floor(random() ** 2 * 400)
    let ackCount = 0
    child.on('message', (message) => {
      acknowledged.push(...(message as Acknowledged[]))
      ackCount += (message as Acknowledged[]).length
      if (ackCount >= killAfter) child.kill('SIGKILL')
    })
    await once(child, 'close')
    expect(child.signalCode).toBe('SIGKILL')
    await expectAllStored(directory, acknowledged)
  }
})

/** Each value is `run producer index`. A producer's indexes increase within each partition. */
async function expectAllStored(directory: string, acknowledged: Acknowledged[]): Promise<void> {
  const walrus = await openLog(directory, { recovery: 'strict', writerThreadsMax: 1 })
  for (const name of ['os', 'disk']) {
    // A child that was killed early may not have created the topic.
    const records = await readAll(await walrus.topic<string>(name, { codec: 'utf8', partitions: 2 }))
    const valueAt = new Map(
      records.map(({ partition, offset, value }) => [`${partition}/${offset}`, value.split(' ', 3).join(' ')]),
    )
    for (const { topic, partition, offset, run, producer, index } of acknowledged) {
      if (topic === name)
        expect([partition, offset, valueAt.get(`${partition}/${offset}`)]).toEqual([
          partition,
          offset,
          `${run} ${producer} ${index}`,
        ])
    }
    const next = new Map<string, number>()
    const last = new Map<string, number>()
    const lastRun = new Map<number, number>()
    for (const { partition, offset, value } of records) {
      expect([partition, offset]).toEqual([partition, next.get(String(partition)) ?? 0])
      next.set(String(partition), offset + 1)
      const [run, producer, index] = value.split(' ').map(Number)
      const lane = `${partition} ${run} ${producer}`
      expect(index).toBeGreaterThan(last.get(lane) ?? -1)
      last.set(lane, index)
      expect(run).toBeGreaterThanOrEqual(lastRun.get(partition) ?? 0)
      lastRun.set(partition, run)
    }
  }
  await walrus.close()
}
