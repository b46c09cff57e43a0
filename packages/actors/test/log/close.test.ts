import { describe, expect, test } from 'vitest'
import {
  expectRefusal,
  openFilesBelow,
  openLog,
  readAll,
  readValues,
  runProcess,
  sendAll,
  temporaryDirectory,
} from './fixture.js'

describe('close()', () => {
  test('settles every pending append, and stores all sent records', async () => {
    const directory = temporaryDirectory()
    for (let round = 0; round < 3; round++) {
      const walrus = await openLog(directory, { durability: round === 1 ? 'disk' : 'os', writerThreadsMax: 2 })
      const topic = await walrus.topic<string>('t', { codec: 'utf8', partitions: 3, segmentBytes: 16 << 10 })
      const producers = [topic.producer(), topic.producer(), topic.producer()]
      const appends: Promise<unknown>[] = []
      for (const [number, producer] of producers.entries()) {
        for (let index = 0; index < 100; index++) {
          appends.push(producer.append(`${round} ${number} ${index}`))
          appends.push(producer.appendBatch([`${round} ${number} ${index} a`, `${round} ${number} ${index} b`]))
        }
        await sendAll(producer, [`${round} ${number} sent`])
      }
      await walrus.close()
      const outcomes = await Promise.allSettled(appends)
      expect(outcomes.filter(({ status }) => status === 'rejected')).toEqual([])
    }
    // Each round reopened the log immediately, and no record is missing.
    const again = await openLog(directory)
    const read = await readAll(await again.topic<string>('t'))
    expect(read).toHaveLength(3 * 3 * (100 * 3 + 1))
    expect(new Set(read.map(({ value }) => value)).size).toBe(read.length)
  })

  test('can be called twice, and concurrently on the log and a producer', async () => {
    const walrus = await openLog()
    const producer = (await walrus.topic<string>('t', { codec: 'utf8' })).producer()
    const append = producer.append('x')
    await Promise.all([walrus.close(), walrus.close(), producer.close()])
    expect(await append).toMatchObject({ offset: 0 })
    await walrus.close()
    await expectRefusal(producer.append('y'), 'CLOSED', { message: expect.stringContaining('the log is closed') })
  })

  test('completes while callers keep appending, and rejects their appends', async () => {
    const walrus = await openLog()
    const producer = (await walrus.topic<string>('t', { codec: 'utf8' })).producer()
    let appended = 0
    const appendOn = async (): Promise<void> => {
      for (;;) await producer.append(String(appended++))
    }
    const callers = Array.from({ length: 20 }, () => expectRefusal(appendOn(), 'CLOSED'))
    await producer.append('x')
    await Promise.all([producer.close(), producer.close(), walrus.close()])
    await Promise.all(callers)
  })

  test('reports sends that were refused, but does not repeat errors that an append has already reported', async () => {
    for (const isSent of [false, true]) {
      const walrus = await openLog()
      const producer = (await walrus.topic<string>('t', { codec: 'utf8' })).producer()
      await producer.append('before')
      await walrus.deleteTopic('t')
      await expectRefusal(producer.append('told'), 'UNKNOWN_TOPIC')
      await expectRefusal(producer.appendBatch(['told', 'too']), 'UNKNOWN_TOPIC')
      if (isSent) producer.send('untold')
      if (isSent) await expectRefusal(walrus.close(), 'UNKNOWN_TOPIC', { unacknowledged: 4 })
      else await walrus.close()
    }
  })

  test('does not mask the error of a failed append when it is called by "await using"', async () => {
    const walrus = await openLog()
    const topic = await walrus.topic<string>('t', { codec: 'utf8' })
    const failing = async (): Promise<void> => {
      await using producer = topic.producer()
      await producer.append('before')
      await walrus.deleteTopic('t')
      await producer.append('behind')
    }
    await expectRefusal(failing(), 'UNKNOWN_TOPIC')
  })

  test("on a producer leaves the log open, and frees the producer's lanes for reuse", async () => {
    const walrus = await openLog(undefined, { laneBytesMax: 2 << 20 })
    const topic = await walrus.topic<string>('t', { codec: 'utf8' })
    // Open far more producers than fit in lane memory at once.
    for (let index = 0; index < 100; index++) {
      await using producer = topic.producer()
      producer.send(String(index))
    }
    expect(await readValues(topic)).toEqual(Array.from({ length: 100 }, (_none, index) => String(index)))
  })

  test('leaves no thread, no timer, no descriptor and no lock', async () => {
    const directory = temporaryDirectory()
    const before = process.getActiveResourcesInfo().sort()
    for (let round = 0; round < 2; round++) {
      const walrus = await openLog(directory)
      const topic = await walrus.topic<string>('t', { codec: 'utf8', partitions: 4, segmentBytes: 4096 })
      const producer = topic.producer()
      await sendAll(
        producer,
        Array.from({ length: 100 }, (_none, index) => `${index}`.padEnd(300)),
      )
      await producer.flush()
      const batches = topic.read()
      await batches.next()
      await batches.return()
      expect(openFilesBelow(directory) ?? ['LOCK']).not.toEqual([])
      await walrus.close()
      expect(openFilesBelow(directory) ?? []).toEqual([])
    }
    const left = process.getActiveResourcesInfo().sort()
    expect(left.filter((name) => name === 'MessagePort' || name === 'Worker')).toEqual(
      before.filter((name) => name === 'MessagePort' || name === 'Worker'),
    )
  })
})

describe('a process', () => {
  test('that closes its log exits by itself', async () => {
    const { messages, code } = await runProcess('process', { directory: temporaryDirectory(), mode: 'close' })
    expect([messages, code]).toEqual([['acknowledged'], 0])
  })

  test('that never closes its log still exits by itself, and loses nothing that was acknowledged or sent', {
    tags: 'deep',
  }, async () => {
    const directory = temporaryDirectory()
    for (const writers of ['threads', 'inline']) {
      for (const mode of ['forget', 'forget and send']) {
        const { messages, code } = await runProcess('process', { directory, mode, writers })
        expect([messages, code]).toEqual([['acknowledged'], 0])
      }
    }
    const { code } = await runProcess('process', { directory, mode: 'exit' })
    expect(code).toBe(0)
    const values = await readValues(await (await openLog(directory)).topic<string>('t'))
    expect(values).toEqual(['appended', 'appended', 'sent', 'appended', 'appended', 'sent', 'appended'])
  })

  test('stays alive while a reader follows a topic, until the reader is aborted', async () => {
    const { messages, code } = await runProcess('process', { directory: temporaryDirectory(), mode: 'follow' })
    expect([messages, code]).toEqual([['acknowledged', 'still here', 'aborted'], 0])
  })
})
