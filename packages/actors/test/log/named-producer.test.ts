import { once } from 'node:events'
import fs from 'node:fs'
import path from 'node:path'
import { describe, expect, test } from 'vitest'
import type { Ack, Producer, Topic, WalrusEvent } from '#actors/index.js'
import { strideOf, timesOf } from '../../../core/test/support/stride.js'
import { newName, suiteLog } from '../suite-log.js'
import { Faults } from './faults.js'
import {
  errorOf,
  expectRefusal,
  openLog,
  randomOf,
  readAll,
  readValues,
  sendAll,
  startProcess,
  TestThread,
  temporaryDirectory,
} from './fixture.js'

const faults = new Faults()
const logOf = suiteLog()
const names = (count: number, from = 0): string[] => Array.from({ length: count }, (_none, index) => `${from + index}`)

async function opened<Value>(topic: Topic<Value>, partition?: number): Promise<Producer<Value>> {
  const producer = topic.producer({ producerId: 'orders', partition })
  await producer.ready()
  return producer
}

describe('a named producer', () => {
  test('numbers its records, and reports the last sequence when its name is reopened', async () => {
    const directory = temporaryDirectory()
    let walrus = await openLog(directory)
    let topic = await walrus.topic<string>('t', { codec: 'utf8' })
    const first = await opened(topic)
    expect([first.lastSequence, first.lastSequences]).toEqual([-1, [-1]])
    await first.appendBatch(names(3))
    await first.append('3')
    await sendAll(first, names(1000, 4))
    await first.flush()
    expect(first.lastSequence).toBe(1003)
    const second = await opened(topic)
    expect(second.lastSequence).toBe(1003)
    await second.append('1004')
    await walrus.close()
    walrus = await openLog(directory)
    topic = await walrus.topic<string>('t', { codec: 'utf8' })
    const third = await opened(topic)
    expect(third.lastSequence).toBe(1004)
    await third.append('1005')
    expect(await readValues(topic)).toEqual(names(1006))
    // A different name has its own sequences.
    const other = topic.producer({ producerId: 'order' })
    await other.ready()
    expect([other.lastSequence, other.id === third.id]).toEqual([-1, false])
  })

  test('queues appends in order while it is still being opened', async () => {
    const topic = await logOf().topic<string>(newName(), { codec: 'utf8' })
    const producer = topic.producer({ producerId: 'orders', onFull: 'drop' })
    expect(producer.send('too early')).toBe(false)
    expect(() => producer.lastSequence).toThrow('INVALID_ARGUMENT')
    expect(() => producer.id).toThrow('ready()')
    const acks = [producer.append('0'), producer.appendBatch(['1', '2']), producer.append('3')]
    await producer.flush()
    await Promise.all(acks)
    expect(await readValues(topic)).toEqual(names(4))
    await topic.producer({ producerId: 'unused' }).close()
  })

  test('is fenced once another producer opens the same name', async () => {
    const topic = await logOf().topic<string>(newName(), { codec: 'utf8' })
    const old = await opened(topic)
    await old.append('0')
    const both = [old.append('1'), topic.producer({ producerId: 'orders' })] as const
    const newer = both[1]
    await newer.ready()
    await both[0]
    expect(newer.lastSequence).toBe(1)
    await newer.append('2')
    await expectRefusal(old.append('x'), 'PRODUCER_FENCED')
    await expectRefusal(old.append('x'), 'PRODUCER_FENCED')
    await expectRefusal(() => old.send('x'), 'PRODUCER_FENCED')
    await expectRefusal(old.ready(), 'PRODUCER_FENCED')
    await expectRefusal(old.flush(), 'PRODUCER_FENCED', { unacknowledged: 1 })
    await old.close()
    expect(await readValues(topic)).toEqual(names(3))
  })

  test('has all its concurrent appends rejected if it has been fenced but does not know it yet', async () => {
    const topic = await logOf().topic<string>(newName(), { codec: 'utf8' })
    const old = await opened(topic)
    await opened(topic)
    // Send more batches than may be in flight at once. The writer refuses them all.
    const sent = Array.from({ length: 5_000 }, () => expectRefusal(old.appendBatch(['x']), 'PRODUCER_FENCED'))
    await Promise.all(sent)
    await old.close().catch(() => {})
    expect(await readValues(topic)).toEqual([])
  })

  test('on one partition does not fence a producer with the same name on other partitions', async () => {
    const topic = await logOf().topic<string>(newName(), { codec: 'utf8', partitions: 2 })
    const left = await opened(topic, 0)
    const right = await opened(topic, 1)
    await Promise.all([left.append('0'), right.append('0'), left.append('1')])
    expect([left.lastSequence, right.lastSequence]).toEqual([1, 0])
    const both = await opened(topic)
    expect(both.lastSequences).toEqual([1, 0])
    expect(() => both.lastSequence).toThrow('lastSequences')
    await both.append('2', { key: 'k' })
    for (const fenced of [left, right]) await expectRefusal(fenced.append('x'), 'PRODUCER_FENCED')
    expect(await readAll(topic)).toHaveLength(4)
  })

  test('on one partition does not prevent another partition from being trimmed', async () => {
    const directory = temporaryDirectory()
    let walrus = await openLog(directory)
    let topic = await walrus.topic<string>('t', { codec: 'utf8', partitions: 2, segmentEntries: 10 })
    await (await opened(topic, 0)).append('named')
    const other = topic.producer({ partition: 1 })
    for (const value of names(50)) await other.append(value)
    await topic.trim({ before: 45, partition: 1 })
    await walrus.close()
    walrus = await openLog(directory)
    topic = await walrus.topic<string>('t')
    expect((await opened(topic)).lastSequences).toEqual([0, -1])
    expect(await readValues(topic, 1)).toEqual(names(5, 45))
  })

  test("whose stored state is lost fails strict recovery, and is reported as lost by recovery 'truncate'", async () => {
    const directory = temporaryDirectory()
    const first = await openLog(directory)
    const topic = await first.topic<string>('t', { codec: 'utf8', segmentEntries: 10 })
    const producer = await opened(topic)
    for (const value of names(50)) await producer.append(value)
    await topic.trim({ before: 45 })
    await first.close()
    // Reopening seals the remaining segments and deletes the trimmed ones.
    const again = await openLog(directory)
    await again.topic('t')
    await again.close()
    const files = fs.readdirSync(path.join(directory, 'default/t/0')).filter((name) => name.endsWith('.producers'))
    for (const name of files) fs.rmSync(path.join(directory, 'default/t/0', name))
    const strict = await openLog(directory)
    await expectRefusal(strict.topic('t'), 'SEGMENT_CORRUPT')
    await strict.close()
    const events: WalrusEvent[] = []
    const walrus = await openLog(directory, { recovery: 'truncate', onEvent: (event) => events.push(event) })
    await walrus.topic('t')
    expect(events).toEqual([
      { type: 'recovered', writer: 0, topic: 't', partition: 0, cutBytes: 0, kept: [], producersLost: true },
    ])
  })

  test('in another thread fences the one in this thread', async () => {
    const walrus = logOf()
    const topic = await walrus.topic<string>(newName(), { codec: 'utf8' })
    const own = await opened(topic)
    await own.append('0')
    const thread = new TestThread('named', { handle: walrus.handle(), topic: topic.name, values: ['1', '2'] })
    expect(await thread.next()).toEqual({ lastSequence: 0, offsets: [1, 2] })
    await expectRefusal(own.append('x'), 'PRODUCER_FENCED')
    const again = await opened(topic)
    expect(again.lastSequence).toBe(2)
    expect(await thread.ask('append')).toBe('PRODUCER_FENCED')
    expect(await readValues(topic)).toEqual(names(3))
  })
})

describe('explicit sequences', () => {
  test('ensure that each record is stored once, no matter how often it is resent or how it is batched', async () => {
    const topic = await logOf().topic<string>(newName(), { codec: 'utf8' })
    await topic.producer().append('of nobody')
    const producer = await opened(topic)
    const random = randomOf('pieces')
    for (let done = 0; done < 600;) {
      const from = Math.max(done - Math.floor(random() * 60), 0)
      const until = done + Math.floor(random() * 30)
      const acks: Promise<Ack | Ack[]>[] = []
      for (let sequence = from; sequence < until;) {
        const count = Math.min(1 + Math.floor(random() * 5), until - sequence, sequence < done ? done - sequence : 9)
        const values = names(count, sequence)
        if (random() < 0.5) acks.push(producer.appendBatch(values, { sequence }))
        else for (const value of values) acks.push(producer.append(value, { sequence: Number(value) }))
        sequence += count
      }
      for (const [index, ack] of (await Promise.all(acks)).flat().entries()) {
        const isDuplicate = from + index < done
        expect(ack.duplicate).toBe(isDuplicate || undefined)
        if (!isDuplicate || ack.offset >= 0) expect(ack.offset).toBe(1 + from + index)
      }
      done = Math.max(done, until)
      expect(producer.lastSequence).toBe(done - 1)
    }
    expect((await readValues(topic)).slice(1)).toEqual(names(producer.lastSequence + 1))
  })

  test('that leave a gap or partly overlap are rejected with OUT_OF_SEQUENCE, and nothing is stored', async () => {
    const topic = await logOf().topic<string>(newName(), { codec: 'utf8' })
    const producer = await opened(topic)
    await producer.appendBatch(names(3), { sequence: 0 })
    await expectRefusal(producer.append('x', { sequence: 4 }), 'OUT_OF_SEQUENCE', { expected: 3 })
    await expectRefusal(() => producer.send('x', { sequence: 9 }), 'OUT_OF_SEQUENCE', { expected: 3 })
    await expectRefusal(producer.appendBatch(names(3, 2), { sequence: 2 }), 'OUT_OF_SEQUENCE', { expected: 3 })
    expect(producer.send('3', { sequence: 3 })).toBe(true)
    await expectRefusal(() => producer.send('x', { sequence: 5 }), 'OUT_OF_SEQUENCE', { expected: 4 })
    expect(await producer.append('4')).toMatchObject({ offset: 4 })
    expect(await producer.append('4', { sequence: 4 })).toMatchObject({ offset: 4, duplicate: true })
    expect(await readValues(topic)).toEqual(names(5))
  })

  test('are also enforced by sendEncoded, with and without a key', async () => {
    const topic = await logOf().topic<string>(newName(), { codec: 'utf8' })
    const producer = await opened(topic)
    const send = async (sequence: number, key?: string) => {
      while (!producer.sendEncoded(Buffer.from(String(sequence)), { sequence, key })) await producer.ready()
    }
    for (let sequence = 0; sequence < 500; sequence++) {
      await send(sequence, sequence % 7 === 0 ? 'k' : undefined)
      if (sequence % 50 === 49) await send(sequence - 20)
    }
    // Start a new turn, or the send might return false because the current turn has run too long.
    await producer.ready()
    const leavingOne = () => producer.sendEncoded(Buffer.from('x'), { sequence: 501 })
    await expectRefusal(leavingOne, 'OUT_OF_SEQUENCE', { expected: 500 })
    await producer.flush()
    const records = await readAll(topic)
    expect(records.map(({ value }) => value)).toEqual(names(500))
    expect(records.map(({ key }) => key)).toEqual(names(500).map((value) => (Number(value) % 7 === 0 ? 'k' : null)))
  })

  test('that repeat very old ones are acknowledged as duplicates with offset -1', async () => {
    const topic = await logOf().topic<string>(newName(), { codec: 'utf8' })
    const producer = await opened(topic)
    for (const value of names(100)) await producer.append(value)
    expect(await producer.append('0', { sequence: 0 })).toMatchObject({ offset: -1, duplicate: true })
    expect(await producer.appendBatch(names(2), { sequence: 0 })).toMatchObject([{ offset: -1 }, { offset: -1 }])
    expect(await readValues(topic)).toHaveLength(100)
  })

  test('require a producerId and a single partition', async () => {
    const topic = await logOf().topic<string>(newName(), { codec: 'utf8', partitions: 2 })
    const many = await opened(topic)
    for (const producer of [topic.producer(), many]) {
      await expectRefusal(producer.append('x', { sequence: 0 }), 'INVALID_ARGUMENT', { field: 'sequence' })
      await expectRefusal(producer.appendBatch(['x'], { sequence: 0 }), 'INVALID_ARGUMENT', { field: 'sequence' })
    }
    const one = await opened(topic, 1)
    for (const sequence of [-1, 0.5, Number.NaN, 2 ** 60]) {
      await expectRefusal(one.append('x', { sequence }), 'INVALID_ARGUMENT', { field: 'sequence' })
    }
    for (const producerId of ['', 'x'.repeat(1001)])
      expect(() => topic.producer({ producerId })).toThrow('INVALID_ARGUMENT')
    expect(() => topic.producer().lastSequence).toThrow('producerId')
    expect(await readAll(topic)).toEqual([])
  })
})

describe('when the disk fails', { tags: 'deep' }, () => {
  test('the records in flight are refused, and resending them stores each record once, without a gap', async () => {
    const walrus = await openLog(undefined, { fileSystem: Faults.fileSystem, durability: 'disk', writerThreadsMax: 1 })
    const topic = await walrus.topic<string>('t', { codec: 'utf8', segmentBytes: 8192 })
    const producer = await opened(topic)
    let done = 0
    for (const [kind, at] of [
      ['write', 1],
      ['sync', 1],
      ['write', 2],
      ['sync', 2],
      ['create', 1],
    ] as const) {
      faults.inject({ action: 'EIO', at, kinds: [kind] })
      // Many appends are in flight. Once one is refused, so are all later ones.
      const appends = names(60, done).map((value) => producer.append(value.padEnd(300), { sequence: Number(value) }))
      const results = await Promise.allSettled(appends)
      faults.heal()
      const refused = results.findIndex(({ status }) => status === 'rejected')
      if (refused >= 0) {
        expect(results.slice(refused).every(({ status }) => status === 'rejected')).toBe(true)
        const codes = results.slice(refused).map((result) => (result as PromiseRejectedResult).reason.code)
        expect(codes[0]).toBe('SEGMENT_POISONED')
        // Batches published after the failure are refused because of the gap.
        for (const code of codes) expect(['SEGMENT_POISONED', 'OUT_OF_SEQUENCE']).toContain(code)
        await producer.flush().catch(() => {})
        expect(producer.lastSequence).toBe(done + refused - 1)
      }
      // Resend all of them. The accepted ones are duplicates, and the refused ones are stored now.
      for (const value of names(60, done)) await producer.append(value.padEnd(300), { sequence: Number(value) })
      done += 60
    }
    expect((await readValues(topic)).map((value) => value.trim())).toEqual(names(done))
    // Repeat without explicit sequences.
    faults.inject({ action: 'EIO', at: 1, kinds: ['write'] })
    expect((await errorOf(producer.append('lost'))).code).toBe('SEGMENT_POISONED')
    faults.heal()
    expect(await producer.append('kept')).toMatchObject({ offset: done })
    expect(producer.lastSequence).toBe(done)
  })
})

describe('when the writer dies', { tags: 'deep' }, () => {
  test('each record of a named producer is stored once, and the older producer stays fenced', async () => {
    const stride = strideOf(3)
    for (const durability of ['os', 'disk'] as const) {
      let isOver = false
      let at = 1
      while (!isOver) {
        const walrus = await openLog(undefined, { fileSystem: Faults.fileSystem, durability, writerThreadsMax: 1 })
        // Use a new log after five deaths, because the restart backoff grows.
        for (let deaths = 0; deaths < 5 && !isOver; deaths++, at += stride) {
          const topic = await walrus.topic<string>(`t${at}`, { codec: 'utf8', segmentBytes: 4096 })
          const old = await opened(topic)
          await old.append('0'.padEnd(300))
          const producer = await opened(topic)
          faults.inject({ action: 'exit 1', at, when: at % 2 ? 'before' : 'after', roles: ['writer'] })
          const appends = names(40, 1).map((value) => producer.append(value.padEnd(300), { sequence: Number(value) }))
          const again = names(40, 1).map((value) => producer.append(value.padEnd(300), { sequence: Number(value) }))
          const acks = await Promise.all([...appends, ...again])
          isOver = faults.fired === 0
          faults.heal()
          for (const [index, ack] of acks.entries()) expect(ack.offset).toBe(1 + (index % 40))
          await expectRefusal(old.append('x'), 'PRODUCER_FENCED')
          await expectRefusal(old.close(), 'PRODUCER_FENCED')
          const values = await readValues(topic)
          expect(values.map((value) => value.trim())).toEqual(names(41))
        }
        await walrus.close()
      }
      expect(at - stride).toBeGreaterThan(5)
    }
  })

  test('or hits a disk error, a producer keeps its sequence, even if the log had lost all its earlier records', async () => {
    const actionOf = { death: 'exit 1', disk: 'EIO' } as const
    const directory = temporaryDirectory()
    const options = { fileSystem: Faults.fileSystem, writerThreadsMax: 1 }
    const before = await openLog(directory, options)
    for (const name of Object.keys(actionOf)) {
      const lost = await before.topic<string>(name, { codec: 'utf8', segmentEntries: 4 })
      await lost.producer().appendBatch(names(40))
      await opened(lost)
    }
    await before.close()
    for (const name of Object.keys(actionOf)) {
      // Simulate a power failure that loses a topic that was never synced.
      const partition = path.join(directory, 'default', name, '0')
      const files = fs.readdirSync(partition).filter((file) => file !== 'partition.state')
      for (const file of files) fs.rmSync(path.join(partition, file))
    }
    const walrus = await openLog(directory, options)
    for (const [name, action] of Object.entries(actionOf)) {
      const topic = await walrus.topic<string>(name)
      const producer = await opened(topic)
      expect(producer.lastSequence).toBe(-1)
      for (const value of names(6)) await producer.append(value)
      // Fill the open segment with another producer's records, while the full segments are still unsealed.
      const other = topic.producer()
      for (const value of names(4)) await other.append(value)
      faults.inject({ action, at: 1, kinds: ['write'], roles: ['writer'] })
      await other.append('4').catch(() => {})
      expect(faults.fired).toBe(1)
      faults.heal()
      await producer.append('6')
      expect((await opened(topic)).lastSequence).toBe(6)
    }
  })

  test('while a named producer is being opened, the opening completes after the restart, and lastSequence is correct', async () => {
    const walrus = await openLog(undefined, { fileSystem: Faults.fileSystem, durability: 'disk', writerThreadsMax: 1 })
    for (const at of [1, 2, 3, 4]) {
      const topic = await walrus.topic<string>(`t${at}`, { codec: 'utf8', segmentBytes: 4096 })
      const old = await opened(topic)
      const appends = names(30).map((value) => old.append(value.padEnd(300)))
      faults.inject({ action: 'exit 1', at, roles: ['writer'] })
      const newer = await opened(topic)
      faults.heal()
      const results = await Promise.allSettled(appends)
      const accepted = results.filter(({ status }) => status === 'fulfilled').length
      expect(newer.lastSequence).toBe(accepted - 1)
      await newer.append(`${accepted}`)
      expect((await readValues(topic)).map((value) => value.trim())).toEqual(names(accepted + 1))
    }
  })
})

test('each record is stored once if recent records are resent after every kill -9', async () => {
  const random = randomOf('kill named')
  const directory = temporaryDirectory()
  const acknowledged = [-1, -1]
  const epochs = [0, 0]
  for (let run = 0; run < timesOf(2, 16); run++) {
    const child = startProcess('named-ingest', { directory, back: run % 3 === 0 ? 0 : Math.floor(random() * 80) })
    const killAfter = 1 + Math.floor(random() ** 2 * 60)
    let messageCount = 0
    const activePartitions = new Set<number>()
    child.on('message', (message) => {
      const { partition, sequence } = message as { partition: number; sequence: number }
      activePartitions.add(partition)
      acknowledged[partition] = Math.max(acknowledged[partition], sequence)
      if (++messageCount >= killAfter) child.kill('SIGKILL')
    })
    await once(child, 'close')
    expect(child.signalCode).toBe('SIGKILL')
    // Each time a producer was opened, its epoch was on disk before it was used, so no epoch is issued twice.
    const { producers } = JSON.parse(fs.readFileSync(path.join(directory, 'default/t/producers.json'), 'utf8'))
    for (const partition of activePartitions) {
      const { epoch } = producers[`stream-${partition}`]
      expect(epoch).toBeGreaterThan(epochs[partition])
      epochs[partition] = epoch
    }
    const walrus = await openLog(directory, { writerThreadsMax: 1 })
    const topic = await walrus.topic<string>('t', { codec: 'utf8', partitions: 2 })
    for (const partition of [0, 1]) {
      const values = (await readValues(topic, partition)).map((value) => value.trim())
      expect(values).toEqual(names(values.length))
      expect(values.length).toBeGreaterThan(acknowledged[partition])
    }
    await walrus.close()
  }
})
