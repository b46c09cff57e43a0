import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { type Consumer, type Topic, type TopicOptions, type Walrus, withTestKit } from 'walrus-log'
import { numbers, sorted, valuesOf } from '../../packages/cluster/test/support/numbers.js'
import { until } from '../../packages/core/test/support/waiting.js'
import type { Host } from './hosts.js'

const BUFFER_BYTES = 16 * 1024
const FULL = { code: 'TOPIC_FULL' }
/** Long enough for a transaction's first wait to end, and for a trim that is not urgent. */
const WHILE_MS = 1500

interface Item {
  number: number
  padding: string
}

/** About a sixteenth of a buffer. */
const item = (number: number, bytes = 1000): Item => ({ number, padding: 'x'.repeat(bytes) })
const numbersIn = async (topic: Topic<Item>): Promise<number[]> => (await valuesOf(topic)).map(({ number }) => number)

interface Stage {
  walrus: Walrus
  /** Another process, where the log can have several. */
  peer: Walrus
  /** Opens a buffer with a name of this test. */
  open(name?: string, options?: TopicOptions): Promise<Topic<Item>>
  /** Gives something that must not happen the time to happen. */
  pass(): Promise<void>
  until(isSo: () => boolean | Promise<boolean>): Promise<void>
  /** Waits for a promise that needs time to pass. */
  wait<Value>(promise: Promise<Value>): Promise<Value>
}

/** Appends numbers until one is refused, and returns that number. */
async function fill(topic: Pick<Topic<Item>, 'append'>, from = 0): Promise<number> {
  for (let number = from; number < from + 100; number++) {
    const error = await topic.append(item(number)).then(
      () => undefined,
      (error) => error,
    )
    if (error === undefined) continue
    expect(error).toMatchObject(FULL)
    return number
  }
  throw new Error('the buffer has no limit')
}

async function take(consumer: Consumer<Item>, count: number): Promise<number[]> {
  const taken: number[] = []
  while (taken.length < count)
    for (const { value } of await consumer.read({ limit: count - taken.length, wait: true })) taken.push(value.number)
  await consumer.commit()
  return taken
}

/** Joins the group, and leaves again once it has committed that many records. */
async function consume(topic: Topic<Item>, group: string, count: number): Promise<number[]> {
  await using consumer = topic.consumer(group, { checkpoint: 'manual' })
  return await take(consumer, count)
}

function track<Value>(promise: Promise<Value>): { promise: Promise<Value>; isSettled: boolean } {
  const tracked = { promise, isSettled: false }
  const end = () => Object.assign(tracked, { isSettled: true })
  promise.then(end, end)
  return tracked
}

export function bufferTests(host: Host | 'test kit'): void {
  let tests = 0
  function check(title: string, run: (stage: Stage) => Promise<void>): void {
    const prefix = `buffer-${++tests}`
    const opener =
      (walrus: Walrus): Stage['open'] =>
      (name = 'main', options = {}) =>
        walrus.topic<Item>(`${prefix}-${name}`, { codec: 'json', bufferBytes: BUFFER_BYTES, ...options })
    test(title, async () => {
      if (host !== 'test kit') {
        const own = ['buffer-*']
        const walrus = await host.walrus({ admin: own, produce: own, consume: own, group: ['*'] })
        const peer = (await host.peer?.()) ?? walrus
        return run({
          walrus,
          peer,
          open: opener(walrus),
          pass: () => sleep(WHILE_MS),
          until,
          wait: (promise) => promise,
        })
      }
      await withTestKit(
        (kit) =>
          run({
            walrus: kit.walrus,
            peer: kit.walrus,
            open: opener(kit.walrus),
            pass: () => kit.advance(WHILE_MS),
            async until(isSo) {
              for (let left = 1000; !(await isSo()); await kit.advance(100))
                expect(--left, `waiting for ${isSo}`).toBeGreaterThan(0)
            },
            wait: (promise) => kit.until(promise),
          }),
        { eventsMax: 200_000 },
      )
    })
  }

  check(
    'a group that was created keeps its records until it starts, and creating it again moves nothing',
    async (stage) => {
      const topic = await stage.open()
      for (const group of ['a', 'b']) await stage.wait(topic.createGroup(group))
      const count = await fill(topic)
      expect(await stage.wait(consume(topic, 'a', count))).toEqual(numbers(0, count))
      await topic.createGroup('a')
      await stage.pass()
      expect(await topic.groups()).toMatchObject([
        { lag: 0, members: [] },
        { lag: count, members: [] },
      ])
      expect(await stage.wait(consume(topic, 'b', count))).toEqual(numbers(0, count))
    },
  )

  check('once records were freed, a new group must say where it starts', async ({ open, until, wait }) => {
    const topic = await open()
    await topic.appendBatch([item(0), item(1)])
    expect(await wait(consume(topic, 'early', 2))).toEqual([0, 1])
    await until(async () => (await topic.stats()).partitions[0].first > 0)
    await topic.append(item(2))
    const refusal = { code: 'OFFSET_OUT_OF_RANGE', message: expect.stringMatching(/"late" is new.*from: 'start'/) }
    await expect(wait(topic.consumer('late').each(() => {}))).rejects.toMatchObject(refusal)
    await expect(wait(topic.createGroup('late'))).rejects.toMatchObject(refusal)
    expect(await topic.groups()).toMatchObject([{ group: 'early' }])
    await wait(topic.createGroup('late', { from: 'start' }))
    for (const group of ['early', 'late']) expect(await wait(consume(topic, group, 1))).toEqual([2])
  })

  check('without a group it frees nothing, and says so', async ({ open, peer, pass }) => {
    const topic = await open()
    const count = await fill(topic)
    expect(count).toBe(15)
    await pass()
    await expect(topic.append(item(0))).rejects.toThrow(/TOPIC_FULL: .*-main\/0 .* has no group/)
    await expect(topic.appendBatch([item(0), item(1)])).rejects.toMatchObject(FULL)
    await expect((await peer.topic(topic.name)).append(item(0))).rejects.toMatchObject(FULL)
    expect(await numbersIn(topic)).toEqual(numbers(0, count))
    const { buffer } = await topic.stats()
    expect(buffer).toMatchObject({ bytesMax: BUFFER_BYTES, fill: buffer!.bytes / BUFFER_BYTES, slowestGroup: null })
    expect(buffer!.fill).toBeGreaterThanOrEqual(1)
    expect((await peer.inspect()).log?.buffers).toContainEqual({ topic: topic.name, ...buffer })
  })

  check('it frees what all groups have committed, and names the slowest', async ({ open, until }) => {
    const topic = await open()
    const count = await fill(topic)
    await join(topic, 'slow')
    await consume(topic, 'fast', count)
    await expect(topic.append(item(count))).rejects.toThrow(/slowest group is "slow"/)
    expect(await consume(topic, 'slow', 5)).toEqual(numbers(0, 5))
    // The room is there as soon as the commit is.
    const more = await fill(topic, count)
    expect(more).toBe(count + 5)
    expect(await numbersIn(topic)).toEqual(numbers(5, more))
    expect(await consume(topic, 'slow', more - 5)).toEqual(numbers(5, more))
    await consume(topic, 'fast', 5)
    // All of it is in the open segment.
    await until(async () => (await topic.stats()).buffer?.bytes === 0)
    expect(await topic.stats()).toMatchObject({ records: 0, buffer: { fill: 0 } })
  })

  check('send waits for the groups, and no record is lost', async ({ open, peer, pass, wait, until }) => {
    const topic = await open('main', { partitions: 2 })
    const producer = topic.producer()
    const count = 1000
    const sending = track(
      (async () => {
        for (const number of numbers(0, count))
          while (!producer.send(item(number, 200), { key: `key ${number % 7}` })) await producer.ready()
        await producer.close()
      })(),
    )
    await until(async () => (await topic.stats()).buffer!.fill >= 1)
    await pass()
    expect(sending.isSettled).toBe(false)
    const taken: number[] = []
    await using consumer = (await peer.topic<Item>(topic.name)).consumer('sink')
    void consumer.each(({ value }) => void taken.push(value.number))
    await wait(sending.promise)
    await until(() => taken.length >= count)
    expect(sorted(taken)).toEqual(numbers(0, count))
  })

  check('a record that is larger than the buffer passes alone', async ({ open }) => {
    const topic = await open()
    for (const number of [0, 1]) {
      await topic.append(item(number, 50 * BUFFER_BYTES))
      await expect(topic.append(item(9, 50 * BUFFER_BYTES))).rejects.toMatchObject(FULL)
      expect(await consume(topic, 'sink', 1)).toEqual([number])
    }
  })

  check('what opening a producer writes does not keep it full', async ({ open, until }) => {
    const topic = await open('main', { bufferBytes: 1 })
    await topic.append(item(0))
    await using producer = topic.producer({ producerId: 'writer' })
    await producer.ready()
    await consume(topic, 'sink', 1)
    await until(async () => (await topic.stats()).buffer?.bytes === 0)
    await producer.append(item(1))
  })

  check('a consumer that commits rarely does not keep it full', async ({ open, wait }) => {
    const topic = await open()
    const producer = topic.producer()
    const sending = (async () => {
      for (const number of numbers(0, 50)) while (!producer.send(item(number))) await producer.ready()
      await producer.close()
    })()
    await using consumer = topic.consumer('sink', { checkpoint: { every: 1000 } })
    const reading = (async () => {
      for await (const { value } of consumer) if (value.number === 49) return
    })()
    await wait(Promise.all([sending, reading]))
  })

  check('a full partition stops only the records that must go there', async ({ open }) => {
    const topic = await open('main', { partitions: 3, bufferBytes: 3 * BUFFER_BYTES })
    for (const partition of [0, 1]) {
      await using producer = topic.producer({ partition })
      await fill(producer)
    }
    for (const number of numbers(0, 3)) {
      expect(await topic.append(item(number))).toMatchObject({ partition: 2 })
      expect(await topic.appendBatch([item(number)])).toMatchObject([{ partition: 2 }])
    }
    await fill(topic)
  })

  check('an idempotent producer continues with the sequence that was refused', async ({ open }) => {
    const topic = await open()
    await using producer = topic.producer({ producerId: 'writer' })
    const count = await fill({ append: (value) => producer.append(value, { sequence: value!.number }) })
    expect(producer.lastSequence).toBe(count - 1)
    await using successor = topic.producer({ producerId: 'writer' })
    await successor.ready()
    await expect(successor.append(item(count), { sequence: count })).rejects.toMatchObject(FULL)
    await consume(topic, 'sink', count)
    await successor.append(item(count), { sequence: count })
    expect(successor.lastSequence).toBe(count)
    expect(await consume(topic, 'sink', 1)).toEqual([count])
  })

  check('a paused group holds its records until it is reset or deleted', async ({ open }) => {
    const topic = await open()
    const count = await fill(topic)
    for (const group of ['paused', 'abandoned']) await join(topic, group)
    await topic.pauseGroup('paused')
    await consume(topic, 'sink', count)
    await expect(topic.append(item(count))).rejects.toThrow(/"abandoned"/)
    await topic.deleteGroup('abandoned')
    await expect(topic.append(item(count))).rejects.toThrow(/"paused"/)
    await topic.resetGroup('paused', { to: 'end' })
    await topic.append(item(count))
  })

  check('a record that waits for its retry is unread', async ({ open, until, pass }) => {
    const topic = await open()
    const count = await fill(topic)
    await using consumer = topic.consumer('sink')
    const handler = ({ value }: { value: Item }): void => {
      if (value.number === 2) throw new Error('not yet')
    }
    void consumer.each(handler, { retryMs: [3_600_000], order: 'none' })
    await until(async () => (await topic.stats()).groups[0]?.lag === 1)
    await pass()
    expect(await fill(topic, count)).toBe(count + 2)
    expect((await numbersIn(topic))[0]).toBe(2)
  })

  check('a partition that is added keeps its records for a group that has not seen it', async ({ open, pass }) => {
    const topic = await open()
    await join(topic, 'away')
    await topic.alter({ partitions: 2 })
    await using producer = topic.producer({ partition: 1 })
    const count = await fill(producer)
    expect(count).toBe(8)
    await consume(topic, 'sink', count)
    await pass()
    await expect(producer.append(item(count))).rejects.toThrow(/\/1 .*"away"/)
    expect(await consume(topic, 'away', count)).toEqual(numbers(0, count))
    await producer.append(item(count))
  })

  check('alter sets, raises and removes the limit', async ({ open, wait }) => {
    const topic = await open('main', { bufferBytes: undefined })
    await using producer = topic.producer()
    await producer.append(item(0))
    expect((await topic.stats()).buffer).toBeUndefined()
    expect(await topic.alter({ bufferBytes: BUFFER_BYTES })).toMatchObject({ bufferBytes: BUFFER_BYTES })
    const count = await fill(producer, 1)
    await topic.alter({ bufferBytes: 2 * BUFFER_BYTES })
    expect(await fill(producer, count)).toBe(29)
    const ready = producer.ready()
    await topic.alter({ bufferBytes: null })
    await wait(ready)
    await expect(fill(producer)).rejects.toThrow('no limit')
    expect((await topic.stats()).buffer).toBeUndefined()
  })

  check('a producer that waits learns that the topic was deleted', async ({ walrus, open, wait }) => {
    const topic = await open()
    const producer = topic.producer()
    await fill(producer)
    const ready = producer.ready()
    await walrus.deleteTopic(topic.name)
    await wait(ready)
    await expect(producer.append(item(0))).rejects.toMatchObject({ code: 'UNKNOWN_TOPIC' })
    await producer.close().catch(() => {})
  })

  check('it is refused together with other ways to remove records', async ({ walrus, open }) => {
    const invalid = { code: 'INVALID_ARGUMENT', field: 'bufferBytes' }
    const topic = await open()
    for (const other of [{ retention: { ms: 1000 } }, { cleanup: 'compact' }] as const) {
      await expect(open('refused', other)).rejects.toMatchObject(invalid)
      await expect(topic.alter(other)).rejects.toMatchObject(invalid)
    }
    await expect(open('refused', { bufferBytes: 0 })).rejects.toMatchObject(invalid)
    await expect(open('refused', { owner: 'events' })).rejects.toMatchObject(invalid)
    const jobs = `${topic.name}-jobs`
    await walrus.queue(jobs)
    await expect(walrus.topic(jobs, { bufferBytes: BUFFER_BYTES })).rejects.toMatchObject(invalid)
    expect((await walrus.topics()).filter(({ name }) => name.endsWith('-refused'))).toEqual([])
    await topic.alter({ bufferBytes: null, retention: { ms: 1000 } })
  })

  check('a transaction waits for room, and holds up no other', async ({ walrus, open, pass, wait }) => {
    const [topic, other] = [await open(), await open('other')]
    const count = await fill(topic)
    const write = (number: number, signal?: AbortSignal) =>
      walrus.transaction(
        (tx) => {
          tx.append(topic, item(number))
          tx.append(other, item(number))
        },
        { signal },
      )
    const controller = new AbortController()
    const [waiting, aborted] = [track(write(count)), track(write(-1, controller.signal))]
    await walrus.transaction((tx) => tx.append(other, item(0)))
    controller.abort()
    await expect(aborted.promise).rejects.toMatchObject({ name: 'AbortError' })
    await pass()
    expect(waiting.isSettled).toBe(false)
    await consume(topic, 'sink', count)
    await wait(waiting.promise)
    // An abort cannot take back the attempt that the coordinator has.
    expect((await numbersIn(other)).filter((number) => number >= 0)).toEqual([0, count])
  })

  check('pressure travels upstream through stages, which lose no attempt', async ({ open, until, pass, wait }) => {
    const [first, second, third] = [await open('first'), await open('second'), await open('third')]
    const options = { retryMs: [], deadLetters: `${first.name}-dead` }
    await using copying = first.consumer('copying')
    void copying.transform(({ value }, tx) => tx.append(second, value, { key: 'all' }), options)
    await using appending = second.consumer('appending')
    void appending.each(async ({ value }) => void (await third.append(value, { key: 'all' })), options)
    const count = 90
    const producer = first.producer()
    const sending = track(
      (async () => {
        for (const number of numbers(0, count)) {
          while (!producer.send(item(number), { key: 'all' })) await producer.ready()
          await producer.flush()
        }
      })(),
    )
    for (const topic of [third, second, first]) await until(async () => (await topic.stats()).buffer!.fill >= 1)
    await pass()
    expect(sending.isSettled).toBe(false)
    expect((await first.stats()).buffer).toMatchObject({ slowestGroup: 'copying' })
    const taken: number[] = []
    await using sink = third.consumer('sink')
    void sink.each(({ value }) => void taken.push(value.number))
    await wait(sending.promise)
    await until(() => taken.length >= count)
    expect(taken).toEqual(numbers(0, count))
  })

  check('a job that meets a full buffer is postponed', async ({ walrus, open, until, wait }) => {
    const topic = await open()
    const count = await fill(topic)
    const queue = await walrus.queue<number>(`${topic.name}-jobs`)
    let calls = 0
    await using _ = queue.work(
      async () => {
        calls++
        await topic.append(item(count))
      },
      { retryMs: [] },
    )
    const job = await queue.add(0)
    await until(() => calls >= 2)
    await consume(topic, 'sink', count)
    await wait(queue.result(job.id))
    expect(await consume(topic, 'sink', 1)).toEqual([count])
  })

  check(
    'scheduled records wait for room, can be cancelled, and hold up no other topic',
    async ({ open, until, pass }) => {
      const [topic, other] = [await open(), await open('other')]
      const count = await fill(topic)
      const [, unwanted] = [
        await topic.schedule(item(count), { afterMs: 0 }),
        await topic.schedule(item(-1), { afterMs: 0 }),
      ]
      await other.schedule(item(0), { afterMs: 0 })
      await until(async () => (await numbersIn(other)).length === 1)
      await pass()
      expect(await topic.cancelScheduled(unwanted.id)).toBe(true)
      expect(await numbersIn(topic)).toEqual(numbers(0, count))
      await consume(topic, 'sink', count)
      await until(async () => (await topic.stats()).scheduled === 0)
      expect((await numbersIn(topic)).filter((number) => number >= count || number < 0)).toEqual([count])
    },
  )

  check(
    'dead letters wait for room, and a redrive makes some although their topic is full too',
    async ({ open, until, pass, wait }) => {
      const [topic, letters] = [await open(), await open('dead', { bufferBytes: 1 })]
      const handled: number[] = []
      const handler = ({ value, isRedriven }: { value: Item; isRedriven: boolean }): void => {
        if (value.number < 0 && !isRedriven) throw new Error('broken')
        handled.push(value.number)
      }
      const options = { retryMs: [], deadLetters: letters.name }
      for (const number of [-1, -2]) await topic.append(item(number))
      const failing = topic.consumer('sink')
      void failing.each(handler, options)
      await until(async () => (await letters.stats()).records === 1)
      await pass()
      expect(await numbersIn(letters)).toEqual([-1])
      const count = await fill(topic)
      await until(async () => {
        await letters.redrive()
        return handled.includes(-2) && handled.includes(count - 1)
      })
      expect(sorted(handled)).toEqual(numbers(-2, count))
      await wait(failing.close())
    },
  )

  check('a redrive from an ordinary topic waits for room', async ({ walrus, open, pass, wait }) => {
    const topic = await open()
    const letters = await walrus.topic<Item>(`${topic.name}-dead`, { codec: 'json' })
    await topic.append(item(-1))
    const fail = () => Promise.reject(new Error('broken'))
    await wait(topic.consumer('sink', { follow: false }).each(fail, { deadLetters: letters.name }))
    const count = await fill(topic)
    const redriving = track(letters.redrive())
    await pass()
    expect(redriving.isSettled).toBe(false)
    await wait(consume(topic, 'sink', count))
    await wait(redriving.promise)
    expect(await wait(consume(topic, 'sink', 1))).toEqual([-1])
  })

  check(
    'a transaction stores nothing if the buffer that it waits for is deleted',
    async ({ walrus, open, pass, wait }) => {
      const [topic, other] = [await open(), await open('other')]
      await fill(topic)
      const waiting = track(walrus.transaction((tx) => [topic, other].map((to) => tx.append(to, item(0)))))
      await pass()
      await walrus.deleteTopic(topic.name)
      await expect(wait(waiting.promise)).rejects.toMatchObject({ code: 'UNKNOWN_TOPIC' })
      expect(await numbersIn(other)).toEqual([])
    },
  )

  check(
    'concurrent transactions and a stage stay within three times the limit',
    async ({ walrus, open, pass, wait }) => {
      const [topic, input] = [await open(), await open('input', { bufferBytes: 1_000_000 })]
      await input.appendBatch(numbers(0, 100).map((number) => item(number)))
      const stage = input.consumer('stage', { follow: false }).transform(({ value }, tx) => tx.append(topic, value))
      const writes = numbers(100, 200).map((number) => walrus.transaction((tx) => tx.append(topic, item(number))))
      await pass()
      expect((await topic.stats()).buffer!.fill).toBeLessThan(3)
      expect(sorted(await wait(drain(topic, 200)))).toEqual(numbers(0, 200))
      await wait(Promise.all([stage, ...writes]))
    },
  )

  check('a transaction needs room in each of its partitions, but not at the same time', async (stage) => {
    const topic = await stage.open('main', { partitions: 2 })
    const producers = [0, 1].map((partition) => topic.producer({ partition }))
    await join(topic, 'sink')
    for (const producer of producers) await fill(producer)
    const waiting = track(
      stage.walrus.transaction((tx) => [0, 1].map((partition) => tx.append(topic, item(-1), { partition }))),
    )
    await stage.until(async () => {
      for (const [partition, producer] of producers.entries()) {
        await topic.resetGroup('sink', { to: 'end', partition })
        await fill(producer)
      }
      return waiting.isSettled
    })
    await waiting.promise
  })
}

/** Commits after each read, so that the buffer keeps getting room. */
async function drain(topic: Topic<Item>, count: number): Promise<number[]> {
  await using consumer = topic.consumer('sink')
  const taken: number[] = []
  while (taken.length < count) for (const { value } of await consumer.read({ wait: true })) taken.push(value.number)
  return taken
}

/** Makes the group known to the topic, at its first record. */
async function join(topic: Topic<Item>, group: string): Promise<void> {
  await using consumer = topic.consumer(group, { checkpoint: 'manual' })
  await consumer.read(1)
}
