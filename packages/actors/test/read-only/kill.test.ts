import { once } from 'node:events'
import { expect, onTestFinished, test } from 'vitest'
import { Walrus } from '#actors/index.js'
import { timesOf } from '../../../core/test/support/stride.js'
import { openLog, randomOf, readAll, startProcess, temporaryDirectory } from '../log/fixture.js'

const KILLS = timesOf(2, 10)
const TOPICS = ['os', 'disk']

interface Acknowledged {
  topic: string
  partition: number
  offset: number
}

/** The values of a topic, by partition and offset. */
type Values = string[][]

test('across kill -9 of the writer, a read-only follower sees each acknowledged record once and in order, and never sees a record that recovery removes', async () => {
  const random = randomOf('read-only kill')
  const directory = temporaryDirectory()
  const seen: Record<string, Values> = { os: [[], []], disk: [[], []] }
  const acknowledged: Acknowledged[] = []
  const abort = new AbortController()
  // Create an empty log.
  await (await openLog(directory)).close()
  const reader = await Walrus.open(directory, { readOnly: true })
  onTestFinished(() => reader.close())
  let wake = (): void => {}
  const follow = async (name: string): Promise<void> => {
    const topic = await reader.topic<string>(name)
    for await (const batch of topic.read({ follow: true, signal: abort.signal })) {
      for (const { partition, offset, value } of batch) {
        // Records must arrive in order, without gaps or duplicates.
        expect(offset).toBe(seen[name][partition].length)
        seen[name][partition].push(value)
      }
      wake()
    }
  }
  let following: Promise<void>[] | undefined
  for (let run = 0; run < KILLS; run++) {
    const child = startProcess('ingest', { directory, run })
    const killAfter = 50 + Math.floor(random() * 300)
    let ackCount = 0
    child.on('message', (message) => {
      acknowledged.push(...(message as Acknowledged[]))
      ackCount += (message as Acknowledged[]).length
      // A topic is known to exist once one of its records is acknowledged.
      if (TOPICS.every((name) => acknowledged.some(({ topic }) => topic === name))) following ??= TOPICS.map(follow)
      for (const one of following ?? []) one.catch(() => wake())
      if (ackCount >= killAfter && following !== undefined) child.kill('SIGKILL')
    })
    await once(child, 'close')
  }
  const failed = Promise.race(following!)
  failed.catch(() => {})
  const isMissing = ({ topic, partition, offset }: Acknowledged): boolean => seen[topic][partition].length <= offset
  while (acknowledged.some(isMissing)) {
    await Promise.race([failed, new Promise<void>((resolve) => (wake = resolve))])
  }
  abort.abort(new Error('enough'))
  for (const one of following!) await expect(one).rejects.toThrow('enough')
  const walrus = await openLog(directory, { recovery: 'strict' })
  for (const name of TOPICS) {
    const there: Values = [[], []]
    for (const { partition, value } of await readAll(await walrus.topic<string>(name))) there[partition].push(value)
    for (const [partition, values] of seen[name].entries()) {
      expect(there[partition].slice(0, values.length)).toEqual(values)
    }
  }
})
