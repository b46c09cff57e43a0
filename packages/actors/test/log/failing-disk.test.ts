import fs from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { beforeAll, describe, expect, test } from 'vitest'
import { type OpenOptions, type Topic, Walrus, type WalrusEvent } from '#actors/index.js'
import { strideOf } from '../../../core/test/support/stride.js'
import { type CallKind, type Fault, Faults } from './faults.js'
import { expectRefusal, openLog, readValues, sendAll, temporaryDirectory } from './fixture.js'

const faults = new Faults()

const FAULTY = { writerThreadsMax: 1, fileSystem: Faults.fileSystem, durability: 'disk' } as const

const openFaulty = (directory: string, options: OpenOptions = {}): Promise<Walrus> =>
  openLog(directory, { ...FAULTY, ...options })

interface Outcome {
  /** Acknowledged values, by offset. */
  kept: Map<number, string>
  codes: string[]
  causes: string[]
}

/** Appends single records and batches, without retries, and returns the outcomes. */
async function work(topic: Topic<string>, rounds = 5): Promise<Outcome> {
  const producers = [topic.producer(), topic.producer()]
  const outcome: Outcome = { kept: new Map(), codes: [], causes: [] }
  const refused = (error: { code: string; cause?: { code: string } }): void => {
    outcome.codes.push(error.code)
    outcome.causes.push(error.cause?.code ?? '')
  }
  const jobs = producers.map(async (producer, number) => {
    for (let round = 0; round < rounds; round++) {
      const name = (index: number): string => `${number} ${round} ${index} ${'x'.repeat(400)}`
      const single = producer.append(name(0))
      const batch = producer.appendBatch([name(1), name(2)])
      await single.then(({ offset }) => outcome.kept.set(offset, name(0)), refused)
      await batch.then((acks) => {
        for (const [index, { offset }] of acks.entries()) outcome.kept.set(offset, name(index + 1))
      }, refused)
    }
    await producer.close().catch(refused)
  })
  await Promise.all(jobs)
  return outcome
}

/** Checks that the topic contains exactly the acknowledged records, at their offsets. */
async function expectKept(topic: Topic<string>, { kept }: Outcome): Promise<void> {
  const values = await readValues(topic)
  const expected = [...kept].sort(([left], [right]) => left - right)
  expect(values.map((value, offset) => [offset, value.slice(0, 6)])).toEqual(
    expected.map(([offset, value]) => [offset, value.slice(0, 6)]),
  )
}

/** After a failed sync, a segment must be truncated before it is synced again, because a second sync could falsely succeed. */
function expectNoSyncRepeated(): void {
  const failed = new Set<number>()
  for (const { kind, failed: hasFailed, base, fileId } of faults.log) {
    if (base < 0) continue
    if (kind === 'create' || kind === 'truncate' || kind === 'remove') failed.delete(fileId)
    if (kind !== 'sync') continue
    expect(failed).not.toContain(fileId)
    if (hasFailed) failed.add(fileId)
  }
}

const STRIDE = strideOf(3)

/** A log shared by several tests, with the outcomes for each of its topics. */
interface FailingLog {
  directory: string
  walrus: Walrus
  outcomes: Map<string, Outcome>
}

async function openFailing(directory: string, options: OpenOptions): Promise<FailingLog> {
  return { directory, walrus: await Walrus.open(directory, { ...FAULTY, ...options }), outcomes: new Map() }
}

/** Checks that the log has the same records after it is reopened. */
async function expectKeptAfterReopen({ directory, walrus, outcomes }: FailingLog): Promise<void> {
  await walrus.close()
  const again = await openLog(directory, { writerThreadsMax: 1 })
  for (const [name, outcome] of outcomes) await expectKept(await again.topic<string>(name), outcome)
  await again.close()
}

/** Repeats the workload, injecting the fault at a later call each time, until the fault no longer fires. Returns each run's outcome. */
async function failInTurn(fault: Omit<Fault, 'at'>, { walrus, outcomes }: FailingLog): Promise<Outcome[]> {
  const found: Outcome[] = []
  for (let at = 1, isOver = false; !isOver; at += STRIDE) {
    const topic = await walrus.topic<string>(`t${outcomes.size}`, { codec: 'utf8', segmentBytes: 4096 })
    faults.inject({ ...fault, at })
    const outcome = await work(topic)
    isOver = faults.fired === 0
    expectNoSyncRepeated()
    faults.heal()
    await expectKept(topic, outcome)
    const [last] = await topic.producer().appendBatch(['after'])
    outcome.kept.set(last.offset, 'after')
    await expectKept(topic, outcome)
    outcomes.set(topic.name, outcome)
    found.push(outcome)
  }
  return found
}

const codesOf = (outcomes: Outcome[]): string[] => [...new Set(outcomes.flatMap(({ codes }) => codes))].sort()
const causesOf = (outcomes: Outcome[]): string[] => [...new Set(outcomes.flatMap(({ causes }) => causes))].sort()

describe('acknowledged records are kept and refused records never appear', () => {
  let diskLog: FailingLog
  let osLog: FailingLog

  beforeAll(async () => {
    const directory = fs.mkdtempSync(path.join(os.tmpdir(), 'walrus-log-'))
    diskLog = await openFailing(path.join(directory, 'disk'), { durability: 'disk' })
    osLog = await openFailing(path.join(directory, 'os'), { durability: 'os' })
    return async () => {
      await Promise.all([diskLog.walrus.close(), osLog.walrus.close()])
      fs.rmSync(directory, { recursive: true })
    }
  })

  test('when the disk is full at any write, and appends succeed once space is free', async () => {
    const outcomes = await failInTurn({ action: 'ENOSPC', kinds: ['write'] }, osLog)
    expect(codesOf(outcomes)).toEqual(['DISK_FULL'])
    expect(causesOf(outcomes)).toEqual(['ENOSPC'])
    expect(outcomes.length * STRIDE).toBeGreaterThan(10)
  })

  test('when a periodic sync fails with no append waiting for it', async () => {
    const directory = temporaryDirectory()
    const events: WalrusEvent[] = []
    let onReported = (): void => {}
    const onEvent = (event: WalrusEvent): void => {
      events.push(event)
      onReported()
    }
    const walrus = await openFaulty(directory, { durability: { everyMs: 1 }, onEvent })
    const topic = await walrus.topic<string>('t', { codec: 'utf8', segmentBytes: 4096 })
    const producer = topic.producer()
    const outcome: Outcome = { kept: new Map(), codes: [], causes: [] }
    for (const at of [1, 2, 3, 4, 5]) {
      // Wait until the writer has recovered from each failure. A second failure during recovery is not what this test covers.
      const isDealtWith = new Promise<void>((resolve) => {
        onReported = resolve
      })
      faults.inject({ action: 'EIO', kinds: ['sync'], at })
      for (let index = 0; faults.fired === 0; index++) {
        const value = `${at} ${index}`.padEnd(300)
        await producer.append(value).then(
          ({ offset }) => outcome.kept.set(offset, value),
          ({ code }) => outcome.codes.push(code),
        )
      }
      await isDealtWith
    }
    expect(events).toEqual(Array(5).fill({ type: 'sync-failed', writer: 0, topic: 't', partition: 0, code: 'EIO' }))
    faults.heal()
    await producer.flush().catch(() => {})
    await expectKept(topic, outcome)
    await walrus.close()
    const again = await openLog(directory)
    await expectKept(await again.topic<string>('t'), outcome)
    expect(outcome.codes.filter((code) => code !== 'SEGMENT_POISONED')).toEqual([])
  })

  test('when the disk stays full for several calls, so that even truncation fails', async () => {
    for (const times of [2, 5]) {
      const outcomes = await failInTurn(
        {
          action: 'ENOSPC',
          times,
          kinds: ['create', 'write', 'truncate', 'remove', 'syncDirectory'],
          roles: ['writer'],
        },
        times === 5 ? osLog : diskLog,
      )
      // UNKNOWN_OUTCOME occurs if truncating the refused records also fails.
      expect(codesOf(outcomes)).toEqual(['DISK_FULL', 'UNKNOWN_OUTCOME'])
    }
  })

  test('when a write or sync of an inline writer fails', async () => {
    const inlineLog = await openFailing(temporaryDirectory(), { writers: 'inline' })
    const outcomes = await failInTurn({ action: 'EIO', kinds: ['write', 'sync'] }, inlineLog)
    expect(codesOf(outcomes)).toEqual(['SEGMENT_POISONED'])
    await expectKeptAfterReopen(inlineLog)
    expect(outcomes.length * STRIDE).toBeGreaterThan(10)
  })

  const failures: [CallKind, string][] = [
    ['write', 'writing a file'],
    ['sync', 'syncing a file'],
    ['create', 'creating a file'],
    ['truncate', 'truncating a file'],
    ['syncDirectory', 'syncing a directory'],
    ['rename', 'renaming an index'],
  ]
  for (const [kind, name] of failures) {
    test(`when the disk fails once while ${name}`, async () => {
      const outcomes = await failInTurn({ action: 'EIO', kinds: [kind] }, diskLog)
      for (const code of codesOf(outcomes)) expect(code).toBe('SEGMENT_POISONED')
      for (const cause of causesOf(outcomes)) expect(cause).toBe('EIO')
      expect(outcomes.length * STRIDE).toBeGreaterThan(1)
    })
  }

  test('after all these failures and a restart', async () => {
    await expectKeptAfterReopen(diskLog)
    await expectKeptAfterReopen(osLog)
  })
})

test('a writer that dies while handling a failed sync leaves no unacknowledged record behind', async () => {
  const stride = 2 * strideOf(5)
  for (const at of [2, 5]) {
    // The second round kills the writer at the file system calls that the first round skipped.
    let thenDieAt = at === 2 ? 1 : 1 + stride / 2
    for (let isOver = false; !isOver && thenDieAt <= 30;) {
      const directory = temporaryDirectory()
      const walrus = await openFaulty(directory)
      const done: Outcome[] = []
      for (let deaths = 0; deaths < 5 && !isOver && thenDieAt <= 30; deaths++, thenDieAt += stride) {
        const topic = await walrus.topic<string>(`t${deaths}`, { codec: 'utf8', segmentBytes: 4096 })
        faults.inject({ action: 'EIO', kinds: ['sync'], at, thenDieAt })
        const outcome = await work(topic, 4)
        isOver = faults.fired < 2
        faults.heal()
        await expectKept(topic, outcome)
        done.push(outcome)
      }
      await walrus.close()
      const again = await openLog(directory, { writerThreadsMax: 1 })
      for (const [index, outcome] of done.entries()) await expectKept(await again.topic<string>(`t${index}`), outcome)
      await again.close()
    }
  }
})

test("if a sync fails while a writer is restarting, the dead writer's unsynced records are refused", async () => {
  let deaths = 0
  const onEvent = ({ type }: WalrusEvent): void => {
    // The replacement writer starts after a delay.
    if (type === 'writer-ended' && ++deaths === 1) faults.inject({ action: 'EIO', at: 1, kinds: ['sync'] })
  }
  const walrus = await openFaulty(temporaryDirectory(), { onEvent })
  const topic = await walrus.topic<string>('t', { codec: 'utf8' })
  const producer = topic.producer()
  await producer.append('kept')
  faults.inject({ action: 'exit 1', at: 1, kinds: ['sync'] })
  await expectRefusal(producer.append('in doubt'), 'SEGMENT_POISONED')
  await producer.append('after')
  expect(await readValues(topic)).toEqual(['kept', 'after'])
  expect(deaths).toBe(1)
})

test("changing a topic to durability 'disk' fails while syncs fail, and succeeds afterwards", async () => {
  const walrus = await openFaulty(temporaryDirectory(), { durability: 'os' })
  const topic = await walrus.topic<string>('t', { codec: 'utf8' })
  await topic.producer().append('kept')
  faults.inject({ action: 'EIO', at: 1, times: 1000, kinds: ['sync'] })
  await expectRefusal(walrus.topic('t', { durability: 'disk' }), 'SEGMENT_POISONED')
  faults.heal()
  const durable = await walrus.topic<string>('t', { durability: 'disk' })
  expect(await durable.producer().append('after')).toMatchObject({ offset: 1, durability: 'disk' })
  expect(await readValues(durable)).toEqual(['kept', 'after'])
})

test('on a disk that stays full, records that are acknowledged but not yet synced are not rewritten on every append', async () => {
  const walrus = await openFaulty(temporaryDirectory(), { durability: 'os' })
  const topic = await walrus.topic<string>('t', { codec: 'utf8' })
  const producer = topic.producer()
  await producer.append('kept')
  faults.inject({ action: 'ENOSPC', at: 1, times: 1000, kinds: ['create', 'write'], roles: ['writer'] })
  for (const value of ['a', 'b', 'c']) await expectRefusal(producer.append(value), 'DISK_FULL')
  // Only the first append wrote to the segment. Later ones find no space for the segment's index.
  expect(faults.log.filter(({ kind, base }) => kind === 'write' && base === 0)).toHaveLength(1)
  faults.heal()
  await producer.append('after')
  expect(await readValues(topic)).toEqual(['kept', 'after'])
})

test('records that were sent and later refused are reported once, by flush() or by close()', async () => {
  const walrus = await openFaulty(temporaryDirectory())
  const topic = await walrus.topic<string>('t', { codec: 'utf8' })
  const producer = topic.producer()
  await producer.append('kept')
  faults.inject({ action: 'EIO', at: 1, kinds: ['sync'] })
  // Use one batch, so that all three are refused. With single sends, the writer might accept the first on its own.
  const lost = expectRefusal(producer.appendBatch(['lost 0', 'lost 1', 'lost 2']), 'SEGMENT_POISONED')
  await expectRefusal(producer.flush(), 'SEGMENT_POISONED', { unacknowledged: 3 })
  await lost
  await producer.flush()
  await producer.append('kept too')
  faults.inject({ action: 'ENOSPC', at: 1, kinds: ['write'] })
  producer.send('lost 3')
  await expectRefusal(walrus.close(), 'DISK_FULL', { unacknowledged: 1 })
  const again = await openLog(walrus.directory.replace(/\/default$/, ''))
  expect(await readValues(await again.topic<string>('t'))).toEqual(['kept', 'kept too'])
})

test('if a sync fails at any point during close(), none of the records that the sync covered is acknowledged', async () => {
  const directory = temporaryDirectory()
  let walrus = await openFaulty(directory)
  for (let at = 1, isOver = false; !isOver; at += strideOf(3)) {
    const topic = await walrus.topic<string>(`t${at}`, { codec: 'utf8', segmentBytes: 4096 })
    const producer = topic.producer()
    await producer.append('kept')
    faults.inject({ action: 'EIO', at, times: 1, kinds: ['sync'] })
    const values = Array.from({ length: 30 }, (_none, index) => `${index}`.padEnd(400))
    await sendAll(producer, values)
    const refused = await walrus.close().then(
      () => 0,
      (error) => error.unacknowledged as number,
    )
    isOver = faults.fired === 0
    faults.heal()
    walrus = await openFaulty(directory)
    // Records accepted after the failure was handled are stored, although earlier ones were refused.
    const [kept, ...found] = await readValues(await walrus.topic<string>(topic.name))
    expect([kept, found.length]).toEqual(['kept', 30 - refused])
    expect(found).toEqual(values.filter((value) => found.includes(value)))
  }
})
