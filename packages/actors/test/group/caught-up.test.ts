import { expect, test } from 'vitest'
import { defineActor, partitionOfKey, type TestKit, withTestKit } from '#actors/index.js'
import { openLog, temporaryDirectory } from '../log/fixture.js'
import {
  codeOf,
  collectWarnings,
  FAULTY,
  fill,
  inject,
  numbers,
  sortedValuesOf,
  untilHit,
} from '../transaction/support.js'

/** Returns a function for the call's outcome after a virtual hour. */
function watch(kit: TestKit, call: Promise<unknown>): () => Promise<string> {
  let outcome = 'pending'
  void codeOf(call).then((code) => {
    outcome = code
  })
  return () => kit.advance(3_600_000).then(() => outcome)
}

test('it takes the ends at the call, before the group exists, and ignores later records and partitions', () =>
  withTestKit(async (kit) => {
    const topic = await fill(kit.walrus, 'in', 4, 2)
    const outcome = watch(kit, topic.caughtUp('g'))
    await topic.append(-1)
    await topic.alter({ partitions: 3 })
    await topic.producer({ partition: 2 }).append(-1)
    expect(await outcome()).toBe('pending')
    const ended = codeOf(
      topic
        .consumer('g')
        .each(({ value }) => (value < 0 ? new Promise(() => {}) : undefined), { parallel: 8, order: 'none' }),
    )
    expect(await outcome()).toBe('resolved')
    await kit.walrus.close()
    await ended
  }))

test('a retry delays it, and a dead letter does not', () =>
  withTestKit(async (kit) => {
    const topic = await fill(kit.walrus, 'in', 3)
    const handle = ({ value }: { value: number }): void => {
      if (value === 0) throw new Error('bad')
    }
    void codeOf(topic.consumer('g').each(handle, { order: 'none', retryMs: [5_000_000], deadLetters: 'dead' }))
    const outcome = watch(kit, topic.caughtUp('g'))
    expect([await outcome(), await outcome()]).toEqual(['pending', 'resolved'])
  }))

test('it follows a pipeline through a small buffer while the clock stands still', () =>
  withTestKit(async ({ walrus }) => {
    const input = await fill(walrus, 'in', 50, 2)
    const out = await walrus.topic<number>('out', { codec: 'json', bufferBytes: 2 ** 20 })
    const stored: number[] = []
    void codeOf(out.consumer('sink').each(({ value }) => void stored.push(value)))
    void codeOf(input.consumer('stage').transform(({ value }, tx) => tx.append(out, value)))
    await input.caughtUp('stage')
    await out.caughtUp('sink')
    expect(stored.toSorted((one, other) => one - other)).toEqual(numbers(50))
  }))

test('records that a trim removes are not awaited', () =>
  withTestKit(async (kit) => {
    const topic = await fill(kit.walrus, 'in', 3)
    await topic.createGroup('g')
    const outcome = watch(kit, topic.caughtUp('g'))
    await topic.trim({ before: 2 })
    expect(await outcome()).toBe('pending')
    await topic.trim({ before: 3 })
    expect(await outcome()).toBe('resolved')
  }))

test("a queue's hidden entries after the cursor are not awaited", () =>
  withTestKit(async (kit) => {
    const queue = await kit.walrus.queue('q')
    const { id } = await queue.add(1)
    await queue.topic.consumer('g', { follow: false }).each(() => {})
    queue.work(() => {})
    await queue.result(id)
    expect(await watch(kit, queue.topic.caughtUp('g'))()).toBe('resolved')
  }))

test('it ends with its topic, its signal, its actor or its log', () =>
  withTestKit(async (kit) => {
    const { walrus } = kit
    const [deleted, kept] = await Promise.all([fill(walrus, 'deleted', 1), fill(walrus, 'kept', 1)])
    const stop = new AbortController()
    let inActor!: Promise<string>
    const actor = await walrus.spawn(
      defineActor((context) => ({
        async onStart() {
          inActor = codeOf((await context.walrus.topic('kept')).caughtUp('g'))
        },
      })),
    )
    const calls = [deleted.caughtUp('g'), kept.caughtUp('g', { signal: stop.signal }), kept.caughtUp('g')].map(codeOf)
    await kit.settle()
    await walrus.deleteTopic('deleted')
    expect(await kit.until(calls[0])).toBe('UNKNOWN_TOPIC')
    stop.abort(Object.assign(new Error('stop'), { code: 'STOPPED' }))
    expect(await kit.until(calls[1])).toBe('STOPPED')
    await kit.until(walrus.stop(actor))
    expect(await kit.until(inActor)).toBe('CLOSED')
    await expect(kept.caughtUp('')).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
    await kit.until(walrus.close())
    expect([await kit.until(calls[2]), await codeOf(kept.caughtUp('g'))]).toEqual(['CLOSED', 'CLOSED'])
  }))

test.for([false, true])(
  'it waits for committed output that a full disk holds up, and an open does not: shared %s',
  async (shared) => {
    collectWarnings()
    const directory = temporaryDirectory()
    const walrus = await openLog(directory, { ...FAULTY, shared, onEvent() {} })
    const input = await fill(walrus, 'in', 1)
    const out = await walrus.topic<number>('out', { codec: 'json' })
    void codeOf(input.consumer('g').transform(({ value }, tx) => tx.append(out, value)))
    await input.caughtUp('g')
    inject(directory, { topic: 'out', call: 'write', action: 'ENOSPC' })
    await input.append(1)
    const output = input.caughtUp('g').then(() => sortedValuesOf(out))
    await untilHit(directory)
    expect((await input.describeGroup('g')).lag).toBe(0)
    await expect(input.caughtUp('g', { signal: AbortSignal.timeout(300) })).rejects.toMatchObject({
      name: 'TimeoutError',
    })
    await walrus.topic('out', { create: false })
    inject(directory)
    expect(await output).toEqual([0, 1])
  },
)

test("a read-only log follows the writer's group", async () => {
  const directory = temporaryDirectory()
  const walrus = await openLog(directory)
  const topic = await fill(walrus, 'in', 1)
  const watched = await (await openLog(directory, { readOnly: true })).topic('in')
  await topic.consumer('g', { follow: false }).each(() => {})
  await topic.append(1)
  await expect(watched.caughtUp('g', { signal: AbortSignal.timeout(200) })).rejects.toMatchObject({
    name: 'TimeoutError',
  })
  const caughtUp = watched.caughtUp('g')
  await topic.consumer('g', { follow: false }).each(() => {})
  await caughtUp
})

test('a coordinator of 0.9.0 suffices for a group without output, and is refused for a stage', () =>
  withTestKit(async ({ walrus }) => {
    const [input, out] = await Promise.all([fill(walrus, 'in', 1), fill(walrus, 'out', 0)])
    await input.consumer('plain', { follow: false }).each(() => {})
    await input.consumer('stage', { follow: false }).transform(({ value }, tx) => tx.append(out, value))
    const { control } = input.parts.client
    const groupCursors = control.groupCursors.bind(control)
    control.groupCursors = async (...args) => (await groupCursors(...args)).map(({ applying: _, ...older }) => older)
    expect([await codeOf(input.caughtUp('plain')), await codeOf(input.caughtUp('stage'))]).toEqual([
      'resolved',
      'UNKNOWN_MESSAGE',
    ])
  }))

test('partitionOfKey maps a string as append does', () =>
  withTestKit(async ({ walrus }) => {
    const topic = await fill(walrus, 'in', 0, 7)
    for (const key of ['', 'ada', 'Zoë'])
      expect(partitionOfKey(key, 7)).toBe((await topic.append(1, { key })).partition)
    for (const key of ['\ud800', null, 1]) expect(() => partitionOfKey(key as never, 7)).toThrow(/key/)
  }))
