import { once } from 'node:events'
import { expect, onTestFinished, test, vi } from 'vitest'
import { type DeadLetter, type LogRecord, type TestKit, withTestKit } from '#actors/index.js'
import { openLog, readAll, startProcess, temporaryDirectory } from '../log/fixture.js'

test('a record that crashes a real process becomes a dead letter, and the adjacent records do not', async () => {
  const directory = temporaryDirectory()
  const filling = await openLog(directory, { durability: 'disk' })
  const producer = (await filling.topic('t', { codec: 'utf8' })).producer()
  await producer.appendBatch(['a', 'b', 'bad', 'c', 'd', 'e', 'f', 'g', 'h', 'i'])
  await filling.close()
  const finished: boolean[] = []
  for (const how of ['exit', 'kill', 'exit', 'kill', 'exit']) {
    const [code] = await once(startProcess('each-crash', { directory, how }), 'close')
    finished.push(code === 0)
  }
  expect(finished).toEqual([false, false, false, false, true])
  const walrus = await openLog(directory)
  expect(await readAll(await walrus.topic('dead'))).toMatchObject([
    {
      value: 'bad',
      headers: { 'walrus-dead-letter': { attempts: 1, error: expect.stringContaining('HANDLER_CRASHED') } },
    },
  ])
  expect((await (await walrus.topic('t')).stats()).groups).toMatchObject([{ lag: 0 }])
})

/** Runs one consumer per topic in one process, which crashes and restarts whenever the record 'bad' has run for 10 ms. Other records take 50 ms. */
async function runUntilDone(kit: TestKit, topics: Record<string, string[]>, retryMs: number[]) {
  for (const [name, values] of Object.entries(topics))
    await (await kit.walrus.topic<string>(name, { codec: 'utf8' })).producer().appendBatch(values)
  const handled = new Set<string>()
  let crashes = 0
  for (; ; crashes++) {
    expect(crashes).toBeLessThan(30)
    let crash!: (isDone: false) => void
    const crashed = new Promise<false>((resolve) => {
      crash = resolve
    })
    const deliver = async ({ value }: LogRecord<string>): Promise<void> => {
      await kit.sleep(value === 'bad' ? 10 : 50)
      if (value !== 'bad') return void handled.add(value)
      crash(false)
      await new Promise(() => {})
    }
    const runs = Object.keys(topics).map(async (name) => {
      const consumer = (await kit.walrus.topic<string>(name)).consumer('g', { follow: false })
      await consumer.each(deliver, { parallel: 4, retryMs, deadLetters: 'dead' })
    })
    if (await kit.until(Promise.race([crashed, Promise.all(runs)]))) break
    await kit.crash()
  }
  const letters = (await readAll(await kit.walrus.topic<string>('dead'))).map(
    ({ value, headers }) => `${value}#${(headers!['walrus-dead-letter'] as DeadLetter).attempts}`,
  )
  return { crashes, letters, handled: [...handled].sort() }
}

test('a record that crashes the process gets all its retries, with their delays', () =>
  withTestKit(async (kit) => {
    const startMs = Date.now()
    const result = await runUntilDone(kit, { t: ['a', 'bad', 'b'] }, [60_000, 60_000])
    expect(result).toEqual({ crashes: 6, letters: ['bad#3'], handled: ['a', 'b'] })
    expect(Date.now() - startMs).toBeGreaterThan(120_000)
  }))

test('a crash is not blamed on the records of another consumer in the process', () =>
  withTestKit(async (kit) => {
    const result = await runUntilDone(kit, { t: ['bad', 'bad', 'bad'], other: ['a', 'b', 'c'] }, [])
    expect(result).toMatchObject({ letters: ['bad#1', 'bad#1', 'bad#1'], handled: ['a', 'b', 'c'] })
  }))

test.each([
  [1000, ['x@0', 'suspect@1000', 'y@2000']],
  [100_000, ['x@0', 'suspect@30000', 'y@100000']],
])(
  "the retry of a record suspected of causing a crash waits only a limited time for another consumer's calls to end (%i ms per call)",
  (callMs, expected) =>
    withTestKit(async (kit) => {
      const topicOf = (name: string) => kit.walrus.topic<string>(name, { codec: 'utf8' })
      await (await topicOf('t')).producer().append('suspect')
      await (await topicOf('other')).producer().appendBatch(['x', 'y'])
      for (let kills = 0; kills < 3; kills++) {
        void (await topicOf('t')).consumer('g').each(() => new Promise(() => {}), { deadLetters: 'dead' })
        await kit.settle()
        await kit.crash()
      }
      const startMs = Date.now()
      const calls: string[] = []
      const deliver = ({ value }: LogRecord<string>): Promise<void> => {
        calls.push(`${value}@${Date.now() - startMs}`)
        return kit.sleep(callMs)
      }
      const other = (await topicOf('other')).consumer('g', { follow: false }).each(deliver)
      await kit.settle()
      const own = (await topicOf('t')).consumer('g', { follow: false }).each(deliver, { deadLetters: 'dead' })
      await kit.until(Promise.all([other, own]))
      expect(calls).toEqual(expected)
    }),
)

test('one kill leaves all slots in use; after a second, a warning and the listing name each record that runs alone', () =>
  withTestKit(async (kit) => {
    const warnings = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    onTestFinished(() => warnings.mockRestore())
    const topic = () => kit.walrus.topic<string>('t', { codec: 'utf8' })
    await (await topic()).appendBatch(['a', 'b', 'c', 'd', 'e'])
    const runUntilKilled = async () => {
      void (await topic()).consumer('g').each(() => new Promise(() => {}), { parallel: 3, deadLetters: 'dead' })
      await kit.settle()
      const listed = await (await topic()).inFlight('g')
      await kit.crash()
      return listed.map(({ isAlone }) => isAlone)
    }
    for (let kills = 0; kills < 2; kills++) expect(await runUntilKilled()).toEqual([undefined, undefined, undefined])
    expect(warnings).not.toHaveBeenCalled()
    expect(await runUntilKilled()).toEqual([true])
    expect(warnings.mock.calls).toEqual([
      [expect.stringContaining('offset 0 of partition 0 of t (group "g") runs alone'), { code: 'WALRUS_SUSPECT' }],
    ])
  }))
