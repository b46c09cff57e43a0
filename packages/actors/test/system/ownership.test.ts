import fs from 'node:fs'
import path from 'node:path'
import { describe, expect, test } from 'vitest'
import { type ActorContext, defineActor, type Walrus, withTestKit } from '#actors/index.js'
import { NO_LOG } from '#actors/system/kernel/no-log.js'
import { until } from '../../../core/test/support/waiting.js'
import { openInlineLog, readAll, temporaryDirectory } from '../log/fixture.js'
import owner from '../workers/actor-owner.js'
import { actorUrl, codeOf, SystemEvents } from './fixture.js'

const GROUPS = ['each', 'entities', 'loop', 'read', 'subscription', 'transform']
/** What tells the witness of each record. The entities count theirs. */
const READERS = ['each', 'follow', 'loop', 'positions', 'read', 'subscription', 'transform', 'work']

test('every member of context.walrus is known to open something, or nothing that its actor owns', () => {
  const opening = ['topic', 'queue', 'subscribe']
  const ofTheLog = ['actors', 'entities', 'spawn']
  const endingByThemselves = [
    ...['transaction', 'topics', 'deleteTopic', 'stored', 'backup', 'scan', 'publishedStats', 'clusterState'],
    ...['find', 'watch', 'stop', 'kill', 'storedEntities', 'inspect'],
    ...['directory', 'isReadOnly', 'stats', 'handle', 'ref', 'unref', 'close', 'leave', 'settle'],
  ]
  expect(Object.keys(NO_LOG).sort()).toEqual([...opening, ...ofTheLog, ...endingByThemselves].sort())
})

test.each(['pinned', 'shared', 'here'] as const)(
  'nothing that an actor has opened outlives its restart or its stop: %s',
  async (placement) => {
    const reports = new SystemEvents()
    const walrus = await openInlineLog(undefined, {
      actors: { sharedThreadsMax: 1 },
      onEvent: (event) => reports.add(event as never),
    })
    const events = await walrus.topic('events', { codec: 'json', partitions: 2 })
    const copies = await walrus.topic('copies', { codec: 'json', partitions: 1 })
    const jobs = await walrus.queue('jobs')
    const lives: { seen: Record<string, number[]>; ended: string[]; isStarted?: true }[] = []
    const witness = await walrus.spawn(
      defineActor(() => ({
        born: (): number => lives.push({ seen: Object.fromEntries(READERS.map((kind) => [kind, []])), ended: [] }) - 1,
        started: (life: number) => void Object.assign(lives[life], { isStarted: true }),
        saw: (life: number, kind: string, value: number) => void lives[life].seen[kind].push(value),
        ended: (life: number, kind: string) => void lives[life].ended.push(kind),
      })),
    )
    // A neighbour keeps the shared thread alive.
    if (placement === 'shared') await walrus.spawn(actorUrl('tally'), { placement, args: { start: 0 } })
    const args = { witness }
    const actor = await (placement === 'here'
      ? walrus.spawn(owner, { args })
      : walrus.spawn(actorUrl('owner'), { placement, args }))
    const members = async () =>
      Object.fromEntries((await events.groups()).map((one) => [one.group, one.members.length]))
    const everyGroup = (count: number) => Object.fromEntries(GROUPS.map((group) => [group, count]))
    const feed = async (life: number, value: number) => {
      await until(() => lives[life]?.isStarted === true)
      await events.append(value, { key: 'ada' })
      await jobs.result((await jobs.add(value)).id)
      await until(() => READERS.every((kind) => lives[life].seen[kind].includes(value)))
      await until(async () => (await events.groups()).every(({ lag }) => lag === 0))
    }
    const only = (value: number) => Object.fromEntries(READERS.map((kind) => [kind, [value]]))

    await feed(0, 1)
    expect(await codeOf(actor.ask.fail())).toBe('ACTOR_FAILED')
    await feed(1, 2)
    expect(await members()).toEqual(everyGroup(1))
    expect(lives[0].ended.sort()).toEqual([...READERS, 'entities'].sort())

    expect(await walrus.stop(actor)).toEqual({ reason: 'stopped' })
    await until(async () => Object.values(await members()).every((count) => count === 0))
    await until(() => lives[1].ended.length === READERS.length + 1)
    await events.append(3, { key: 'ada' })
    await jobs.add(3)
    expect((await events.groups()).map(({ lag }) => lag)).toEqual(GROUPS.map(() => 1))
    expect(await jobs.counts()).toMatchObject({ waiting: 1, running: 0, done: 2 })
    expect(lives.map(({ seen }) => seen)).toEqual([only(1), only(2)])
    expect((await readAll(copies, { from: 'start' })).map(({ value }) => value)).toEqual([1, 2])
    expect(reports.all.filter(({ type }) => type === 'failed')).toHaveLength(1)
  },
)

describe('when an actor ends', () => {
  /** Spawns an actor that does nothing, and returns its context. */
  async function contextIn(walrus: Walrus) {
    const contexts: Pick<ActorContext<object, undefined>, 'walrus' | 'signal'>[] = []
    const ref = await walrus.spawn(
      defineActor((given) => {
        contexts.push(given)
        return {
          ping() {},
          fail() {
            throw new Error('a bug')
          },
        }
      }),
    )
    await ref.ask.ping()
    return { ref, context: contexts[0] }
  }

  test('its stop resolves once its consumers have committed and left, and its running job is free', () =>
    withTestKit(async ({ walrus }) => {
      const { ref, context } = await contextIn(walrus)
      const topic = await context.walrus.topic<number>('events', { codec: 'json', partitions: 1 })
      const queue = await context.walrus.queue('jobs')
      await topic.appendBatch([1, 2])
      const { id } = await queue.add({})
      const signals: AbortSignal[] = []
      await new Promise((resolve) => {
        const hang = (signal: AbortSignal) => new Promise(() => signals.push(signal) === 2 && resolve(undefined))
        void topic
          .consumer('g', { checkpoint: { every: 100 } })
          .each(({ value }, { signal }) => value > 1 && hang(signal))
        queue.work((_input, { signal }) => hang(signal))
      })
      await walrus.stop(ref)
      expect(signals.map(({ aborted }) => aborted)).toEqual([true, true])
      expect(await topic.describeGroup('g')).toMatchObject({ members: [], lag: 1 })
      expect(await queue.get(id)).toMatchObject({ state: 'waiting', attempts: 0 })
    }))

  test('what does not follow the topic rejects, so that it does not seem complete', () =>
    withTestKit(async ({ walrus }) => {
      const { ref, context } = await contextIn(walrus)
      const topic = await context.walrus.topic('events', { codec: 'json', partitions: 1 })
      await topic.append(1)
      await topic.append(2)
      const batches = topic.read({ from: 'start' })
      await batches.next()
      const hang = () => new Promise(() => {})
      const finite = codeOf(topic.consumer('finite', { follow: false }).each(hang))
      const signalled = codeOf(topic.consumer('signalled', { signal: context.signal }).each(hang))
      await walrus.kill(ref)
      expect(await Promise.all([finite, signalled, codeOf(batches.next())])).toEqual([
        'CLOSED',
        'ACTOR_STOPPED',
        'CLOSED',
      ])
    }))

  test('its late code can append and look, but opens nothing that would stay', () =>
    withTestKit(async (kit) => {
      const { walrus } = kit
      const { ref, context } = await contextIn(walrus)
      const early = await context.walrus.topic('events', { codec: 'json', partitions: 1 })
      const producer = early.producer()
      await codeOf(ref.ask.fail())
      await kit.advance(10_000)
      await ref.ask.ping()
      const [late, queue] = [await context.walrus.topic('events'), await context.walrus.queue('jobs')]
      const closed = expect.objectContaining({ code: 'CLOSED' })
      for (const topic of [early, late]) {
        expect(() => topic.consumer('g')).toThrow(closed)
        expect(() => topic.read({ follow: true })).toThrow(closed)
      }
      expect(() => queue.work(() => {})).toThrow(closed)
      expect(await codeOf(context.walrus.subscribe('events', ref, { group: 'g' }))).toBe('CLOSED')
      await producer.append(1)
      await late.append(2)
      expect((await readAll(early, { from: 'start' })).map(({ value }) => value)).toEqual([1, 2])
      expect(await late.groups()).toEqual([])
    }))
})

test('a consumer that blocks the thread of an idle actor is reported', async () => {
  const reports = new SystemEvents()
  const walrus = await openInlineLog(undefined, {
    actors: { blockedMs: 40 },
    onEvent: (event) => reports.add(event as never),
  })
  const gate = path.join(temporaryDirectory(), 'gate')
  const events = await walrus.topic('events', { codec: 'json', partitions: 1 })
  await walrus.spawn(actorUrl('spinner'), { args: { gate } })
  await events.append(1)
  // On a busy machine, the thread's start may have been reported too.
  const isBlocked = () => reports.all.findLast(({ type }) => /blocked/.test(type))?.type === 'thread-blocked'
  await until(() => fs.existsSync(gate) && isBlocked())
  fs.rmSync(gate)
  await until(() => !isBlocked())
  await until(async () => (await events.describeGroup('stage')).lag === 0)
})
