import { Worker } from 'node:worker_threads'
import { describe, expect, test } from 'vitest'
import { defineActor } from '#actors/index.js'
import { measurementsOf } from '#actors/views/measurements.js'
import { openLog, readAll } from '../log/fixture.js'
import type { TallyModule } from './fixture.js'
import { actorUrl, codeOf, startSystem } from './fixture.js'

type Appender = typeof import('../workers/actor-appender.js')

describe('a log with actors', () => {
  test('spawns, watches, inspects and stops its actors', async () => {
    const walrus = await openLog()
    const tally = await walrus.spawn<typeof import('../modules/tally.actor.js')>(
      new URL('../modules/tally.actor.js', import.meta.url),
      { name: 'tally', args: { start: 0 } },
    )
    expect(tally.tell.add(1)).toBe(true)
    await tally.ready()
    const n: number = await tally.ask.total()
    expect(n).toBe(1)
    const signal = AbortSignal.timeout(60_000)
    expect(await tally.ask.with({ timeoutMs: 60_000, signal }).total()).toBe(1)
    const ended = walrus.watch(tally)
    expect((await walrus.inspect()).actors).toMatchObject([{ path: '/tally', handled: 3 }, { path: '/$log' }])
    await walrus.stop(tally)
    expect(await ended).toEqual({ reason: 'stopped' })
  })

  test('is available to actors in any thread, and flushes their appends before it closes', async () => {
    const walrus = await openLog()
    const topic = await walrus.topic<string>('t', { codec: 'utf8', partitions: 1 })
    const pinned = await walrus.spawn<Appender>(actorUrl('appender'), { name: 'pinned', args: undefined })
    const shared = await walrus.spawn<Appender>(actorUrl('appender'), { placement: 'shared', args: undefined })
    expect(await pinned.ask.append('a')).toMatchObject({ offset: 0 })
    expect(await shared.ask.append('b')).toMatchObject({ offset: 1 })
    const worker = new Worker(new URL('../workers/log-actors-attached.js', import.meta.url), {
      workerData: walrus.handle(),
    })
    const report = await new Promise((resolve, reject) => worker.once('message', resolve).once('error', reject))
    expect(report).toMatchObject({ pinned: { offset: 2 }, own: { offset: 3 }, inspected: ['/pinned'] })
    await new Promise((resolve) => worker.once('exit', resolve))
    pinned.tell.sendAtEnd('from onStop')
    await pinned.ask.append('c')
    const { log } = await walrus.inspect()
    expect(log).toMatchObject({ writers: [{ partitions: ['t/0'] }], readerPool: { waiting: 0 } })
    const follower = readAll(topic, { from: 'start' })
    expect((await follower).map(({ value }) => value)).toEqual(['a', 'b', 'from attached', 'own', 'c'])
    const { directory } = walrus
    await walrus.close()
    const again = await openLog(directory.replace(/\/default$/, ''))
    const values = (await readAll(await again.topic<string>('t'), { from: 'start' })).map(({ value }) => value)
    expect(values).toEqual(['a', 'b', 'from attached', 'own', 'c', 'from onStop'])
  })

  test('lists its own threads in the actor tree under a reserved name, which find() and the metrics ignore', async () => {
    const walrus = await openLog(undefined, { writerThreadsMax: 2, durability: 'disk' })
    const topic = await walrus.topic<string>('t', { codec: 'utf8', partitions: 2 })
    for (const partition of [0, 0, 1, 1]) await topic.producer({ partition }).append('record')
    // Give the reader pool its first task.
    await walrus.topics()
    const named = await walrus.spawn(
      defineActor(() => ({})),
      { name: 'log' },
    )
    const snapshot = await walrus.inspect()
    const [own, log, ...others] = snapshot.actors
    expect(others).toEqual([])
    expect(own).toMatchObject({ path: '/log', address: named.address })
    const alive = { state: 'running', mailbox: 0, stashed: 0, restarts: 0, busyMs: expect.any(Number) }
    const syncs = ['sync-0', 'sync-1'].map((name) => ({ ...alive, path: `/$log/writer-0/${name}`, name, children: [] }))
    expect(log).toMatchObject({ ...alive, path: '/$log', name: '$log', thread: 0 })
    expect(log.children).toMatchObject([
      { ...alive, path: '/$log/writer-0', thread: -1, handled: 4, children: syncs },
      { ...alive, path: '/$log/reader-pool', handled: snapshot.log?.readerPool.done, children: [] },
    ])
    for (const { busyMs } of log.children) expect(busyMs).toBeGreaterThan(0)
    expect(await walrus.find('$log')).toBeUndefined()
    expect(await codeOf(walrus.spawn<TallyModule>(actorUrl('tally'), { name: '$log', args: undefined }))).toBe(
      'INVALID_ARGUMENT',
    )
    expect(measurementsOf(snapshot).get('walrus_actor_handled_total')).toMatchObject([{ labels: { actor: '/log' } }])
  })

  test("lists no writer if it is read-only, and lists the opener's thread if writers are inline", async () => {
    const inline = await openLog(undefined, { writers: 'inline' })
    await (await inline.topic<string>('t', { codec: 'utf8' })).producer().append('record')
    const pool = { name: 'reader-pool' }
    const writer = { name: 'writer-0', thread: 0, handled: 1, children: [{ name: 'sync-0', thread: -1 }] }
    expect((await inline.inspect()).actors).toMatchObject([{ path: '/$log', children: [writer, pool] }])
    const reading = await openLog(inline.directory.replace(/\/default$/, ''), { readOnly: true })
    expect((await reading.inspect()).actors).toMatchObject([{ path: '/$log', children: [pool] }])
  })

  test("stops all its threads on close, even if it refused a record from an actor in the opener's thread", async () => {
    const events: string[] = []
    const walrus = await openLog(undefined, { onEvent: ({ type }) => void events.push(type) })
    await walrus.spawn<TallyModule>(actorUrl('tally'), { placement: 'shared', args: undefined })
    const late = await walrus.spawn(
      defineActor<{ send(): Promise<boolean> }>((context) => ({
        async send() {
          const topic = await context.walrus.topic<string>('t', { codec: 'utf8', partitions: 1 })
          const fenced = topic.producer({ producerId: 'one' })
          await fenced.ready()
          await topic.producer({ producerId: 'one' }).ready()
          return fenced.send('late')
        },
      })),
    )
    expect(await late.ask.send()).toBe(true)
    await expect(walrus.close()).rejects.toMatchObject({ code: 'PRODUCER_FENCED' })
    expect(events).toContain('thread-ended')
  })

  test('also spawns actors from definitions, and finds them by name', async () => {
    const walrus = await openLog()
    const echo = await walrus.spawn(
      defineActor<{ echo(word: string): string }, { end: string }>(({ args }) => ({ echo: (word) => word + args.end })),
      { name: 'echo', args: { end: '!' } },
    )
    const answer: string = await echo.ask.echo('hello')
    expect(answer).toBe('hello!')
    expect(await walrus.find('echo')).toBe(echo)
  })

  test('is not available in a standalone actor system, whose actors fail only when they use context.walrus', async () => {
    const { system } = await startSystem()
    const pinned = await system.spawn<Appender>(actorUrl('appender'), { args: undefined })
    const { cause } = await pinned.ask.append('a').catch((error) => error)
    expect(cause).toMatchObject({ code: 'INVALID_ARGUMENT', field: 'walrus' })
    expect(cause.message).toMatch(/has no log.*walrus\.spawn/)
  })

  test('cannot be used by actors with a blocking loop, because its replies could never reach them', async () => {
    const walrus = await openLog()
    const supervision = { onFailure: 'resume' } as const
    const blocking = await walrus.spawn<Appender>(actorUrl('appender'), {
      args: undefined,
      loop: 'blocking',
      supervision,
    })
    for (const value of ['a', 'b']) {
      const { cause } = await blocking.ask.append(value).catch((error) => error)
      expect(cause).toMatchObject({ code: 'INVALID_ARGUMENT', field: 'loop' })
      expect(cause.message).toMatch(/spawn the actor with loop: 'evented'/)
    }
  })

  test('starts no actor threads until an actor is spawned', async () => {
    const walrus = await openLog()
    expect((await walrus.inspect()).threads).toMatchObject([{ kind: 'opener', actors: 0 }])
  })

  test('refuses to spawn actors once it is closed', async () => {
    const walrus = await openLog()
    await walrus.close()
    expect(await codeOf(walrus.spawn<TallyModule>(actorUrl('tally'), { args: undefined }))).toBe('CLOSED')
  })
})
