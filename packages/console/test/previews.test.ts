// Every action's preview must equal its effect, or both must refuse. Each seed builds another state, and acts on it as the page does.

import { once } from 'node:events'
import { describe, expect, onTestFinished, test } from 'vitest'
import { listenConsole, type Topic, type Walrus } from 'walrus-log'
import { startBilling } from '../../../examples/billing/billing.js'
import { below, type Random, randomOf, SEED } from '../../core/test/support/random.js'
import { OPERATIONS, type OperationName, type OutputOf } from '../dist/operations/table.js'
import { call } from './support/http.js'
import { DAY_MS, openLog } from './support/logs.js'

/** Resolves to the operation's result, or to `{ refused: code }`. */
interface Run {
  <Name extends OperationName>(name: Name, input: object): Promise<NonNullable<OutputOf<Name>> & { refused?: string }>
  (name: string, input: object): Promise<Record<string, unknown>>
}
interface World {
  walrus: Walrus
  run: Run
  random: Random
}

const numbers = (count: number): number[] => Array.from({ length: count }, (_, at) => at)
const pick = <Item>(random: Random, items: readonly Item[]): Item => items[below(random, items.length)]
const maybe = <Item>(random: Random, items: readonly Item[]): Item | undefined =>
  random() < 0.5 ? undefined : pick(random, items)
const ERRORS = ['no tax rate', 'no amount', 'connect ECONNREFUSED 10.0.0.1:5432', 'connect ECONNREFUSED 10.0.0.1:6379']

async function recordsOf(topic: Topic<unknown>): Promise<{ place: string; group: string | undefined }[]> {
  const records = []
  for await (const batch of topic.read({ redriven: true }))
    for (const { partition, offset, headers } of batch)
      records.push({
        place: `${partition}/${offset}`,
        group: (headers?.['walrus-redriven'] as { group: string } | undefined)?.group,
      })
  return records
}

/** A plain, compacted or buffered topic `in`, some of whose records the groups `g` and `other` have made letters in `dead`. */
async function failSome({ walrus, random }: World, kinds: readonly string[]): Promise<Topic<number>> {
  const kind = pick(random, kinds)
  const settings = { plain: {}, compacted: { cleanup: 'compact' as const }, buffer: { bufferBytes: 60_000 } }[kind]
  const topic = await walrus.topic<number>('in', { codec: 'json', partitions: 1 + below(random, 3), ...settings })
  await topic.createGroup('idle')
  await Promise.all(numbers(40).map((value) => topic.append(value, { key: `k${below(random, 30)}` })))
  for (const group of ['g', 'other']) {
    const errors = numbers(40).map((value) => (value === 0 || random() < 0.3 ? pick(random, ERRORS) : undefined))
    const handle = ({ value }: { value: number }) => errors[value] && Promise.reject(new Error(errors[value]))
    await topic.consumer(group, { follow: false }).each(handle, { parallel: 4, deadLetters: 'dead' })
  }
  return topic
}

async function letters(world: World): Promise<void> {
  const { walrus, run, random } = world
  const topic = await failSome(world, ['plain', 'compacted', 'buffer'])
  const dead = await walrus.topic<number>('dead')
  await dead.append(-1)
  const faults = [
    () => topic.append(0, { key: `k${below(random, 30)}` }).catch(({ code }) => expect(code).toBe('TOPIC_FULL')),
    () => topic.deleteGroup('other').catch(({ code }) => expect(code).toBe('UNKNOWN_GROUP')),
    async () => {
      if (!topic.config.bufferBytes) return
      const filler = topic.producer({ partition: below(random, topic.config.partitions) })
      await filler.append('x'.repeat(60_000) as never).catch(({ code }) => expect(code).toBe('TOPIC_FULL'))
    },
  ]
  for (let step = 0; step < 8; step++) {
    if (random() < 0.4) await pick(random, faults)()
    const before = { letters: (await dead.deadLetters()).count, records: (await recordsOf(topic)).length }
    const choice = {
      topic: 'dead',
      error: maybe(random, ERRORS),
      group: maybe(random, ['g', 'other']),
      limit: maybe(random, [0, 1, 3]),
    }
    const how = pick(random, ['redrive', 'redrive', 'discard', 'edit'])
    const [letter] = (await dead.deadLetters()).letters
    const edit = {
      topic: 'dead',
      partition: 0,
      offset: letter?.record.offset ?? 0,
      value: { format: 'text', text: '7' },
    }
    const [planName, name, input] = {
      redrive: ['planRedrive', 'redrive', { ...choice, waitMs: 20 }],
      discard: ['planDiscard', 'discard', choice],
      edit: ['planEdit', 'redriveEdited', edit],
    }[how] as [string, string, object]
    const plan: Partial<OutputOf<'planRedrive'>> & { refused?: string } = await run(planName, input)
    expect((await dead.deadLetters()).count).toBe(before.letters)
    const effect = await run(name, input)
    const done = before.letters - (await dead.deadLetters()).count
    // Even a refused redrive leaves no letter pending that it has appended.
    const appended = (await recordsOf(topic)).length - before.records
    // In a compacted topic, one copy serves the letters of both groups.
    if (topic.config.cleanup === 'compact' && how !== 'discard')
      expect([appended <= done, 2 * appended >= done]).toEqual([true, true])
    else expect(appended).toBe(how === 'discard' ? 0 : done)
    expect(effect['refused']).toBe(plan.refused)
    if (plan.refused !== undefined) continue
    expect(effect).toEqual(plan.report ?? { redriven: 1, skipped: 0 })
    expect(effect['redriven'] ?? effect['discarded']).toBe(done)
    const groups = (await topic.groups()).map(({ group }) => group)
    if (how === 'redrive' && topic.config.cleanup !== 'compact')
      expect(plan.missing).toEqual(plan.list!.groups.filter(({ group }) => !groups.includes(group)))
  }
  await walrus.deleteTopic('in')
  const input = { topic: 'dead' }
  expect((await run('planRedrive', input)).refused).toBe((await run('redrive', input)).refused)
}

async function groups(world: World): Promise<void> {
  const { walrus, run, random } = world
  const topic = await failSome(world, ['plain', 'buffer'])
  const name = { topic: 'in', group: 'g' }
  const passed = new Set((await recordsOf(topic)).map(({ place }) => place))
  await (await walrus.topic('dead')).redrive({ group: maybe(random, ['g', 'other']) })
  await Promise.all(numbers(20).map((at) => topic.append(100 + at, { key: `new${at}` })))
  // One new record hangs, and some wait for a retry.
  const waiting = [101, ...numbers(20).flatMap((at) => (random() < 0.2 ? 100 + at : []))].filter((value) => value > 100)
  const ending = new AbortController()
  onTestFinished(() => ending.abort())
  const consumer = topic.consumer('g')
  const deadLetters = maybe(random, ['dead'])
  const handling = consumer.each(
    async ({ value, partition, offset }, { attempt, signal }) => {
      if (value === 100) await once(AbortSignal.any([signal, ending.signal]), 'abort')
      if (waiting.includes(value) && attempt === 1) throw new Error('later')
      passed.add(`${partition}/${offset}`)
    },
    { parallel: 8, retryMs: [DAY_MS], deadLetters },
  )
  const lag = async () => (await topic.describeGroup('g')).deliveries?.retrying
  await expect.poll(lag).toBe(new Set(waiting).size)
  const listed = async () => (await run('inFlight', name)).records
  await expect.poll(listed).toHaveLength(new Set(waiting).size + 1)

  const { partition, offset } = pick(random, await listed())
  const record = { ...name, partition, offset }
  const plan = await run('planFailNow', record)
  expect(await listed()).toHaveLength(new Set(waiting).size + 1)
  expect([plan, await run('failNow', record)]).toEqual(
    deadLetters ? [null, { isDone: true }] : [{ refused: 'INVALID_ARGUMENT' }, plan],
  )
  if (deadLetters) passed.add(`${partition}/${offset}`)
  for (const { state, partition, offset } of (await listed()).slice(0, 2))
    expect(await run('retryNow', { ...name, partition, offset })).toEqual({ isDone: state === 'retrying' })

  expect((await run('planReset', { ...name, to: 'start' })).members).toBe(1)
  expect((await run('planGroupDeletion', name)).members).toHaveLength(1)
  const refusals = [await run('resetGroup', { ...name, to: 'start' }), await run('deleteGroup', name)]
  expect(refusals).toEqual([{ refused: 'GROUP_ACTIVE' }, { refused: 'GROUP_ACTIVE' }])
  ending.abort()
  const isWaiting = ({ state, dueAt }: { state: string; dueAt: number | null }) =>
    state === 'retrying' && dueAt! > Date.now() + DAY_MS / 2
  await expect.poll(async () => (await listed()).every(isWaiting)).toBe(true)
  expect(await run('pauseGroup', name)).toMatchObject({ isPaused: true })
  await consumer.close()
  await handling
  expect(await run('resumeGroup', name)).toMatchObject({ group: 'g', members: [] })

  const to = Object.fromEntries(topic.offsets().map(({ next }, at) => [at, below(random, next + 1)]))
  const own = (await recordsOf(topic)).filter(({ group = 'g' }) => group === 'g').map(({ place }) => place)
  const { effect } = await run('planReset', { ...name, to })
  await run('resetGroup', { ...name, to })
  const delivered: string[] = []
  await topic.consumer('g', { follow: false }).each((each) => void delivered.push(`${each.partition}/${each.offset}`))
  expect(effect).toEqual({
    again: delivered.filter((place) => passed.has(place)).length,
    skipped: own.filter((place) => !passed.has(place) && !delivered.includes(place)).length,
    isExact: true,
  })

  const other = { topic: 'in', group: pick(random, ['other', 'idle', 'unknown']) }
  const { lagSeconds: _, ...planned } = await run('planGroupDeletion', other)
  expect(await run('deleteGroup', other)).toMatchObject(planned)
  expect((await topic.groups()).map(({ group }) => group)).not.toContain(other.group)
}

async function jobs({ walrus, run, random }: World): Promise<void> {
  const queue = await walrus.queue<string | null>('q')
  const name = { queue: 'q' }
  let added = 0
  /** Adds jobs that end done, failed, delayed for a retry or delayed from the start, and then some that wait or are cancelled. */
  async function addJobs(): Promise<void> {
    const add = (input: string | null, options = {}) =>
      queue.add(input, { id: `j${added++}`, tenant: pick(random, ['a', 'b']), ...options })
    await Promise.all(
      numbers(30).map(() =>
        add(maybe(random, ERRORS) ?? null, pick(random, [{}, {}, { retryMs: [DAY_MS] }, { afterMs: DAY_MS }])),
      ),
    )
    const options = { parallel: 4, deadLetters: 'q.dead', onFailed() {} }
    const worker = queue.work((error) => (error === null ? undefined : Promise.reject(new Error(error))), options)
    await expect.poll(() => queue.counts()).toMatchObject({ waiting: 0, running: 0 })
    await worker.close()
    for (const _ of numbers(4)) await add(null)
    await queue.cancel(`j${added - 1}`)
  }
  /** Acts, and expects that so many jobs have left the state. Jobs that reach it after the preview must stay. */
  async function expectLeaving(state: 'failed' | 'delayed' | 'done', count: number, action: string, input: object) {
    if (action !== 'retryDelayedJobs' && random() < 0.3) await addJobs()
    const before = await queue.counts()
    expect(Object.values(await run(action, { ...name, ...input }))).toEqual([count])
    expect(before[state] - (await queue.counts())[state]).toBe(count)
  }
  await addJobs()
  const choices = () => ({ tenant: maybe(random, ['a', 'b']), error: maybe(random, ['no ', ':5432']) })
  const steps = [
    async () => {
      const { tenant } = choices()
      const { count, groups, end, countedAt } = await run('failures', { ...name, tenant })
      const { pattern, variants, count: chosen = count } = maybe(random, groups) ?? {}
      await expectLeaving('failed', chosen, 'retryJobs', { tenant, pattern, variants, end, countedAt })
    },
    async () => {
      const choice = choices()
      const { count, ...limits } = await run('planRetryJobs', { ...name, ...choice })
      await expectLeaving('failed', count, 'retryJobs', { ...choice, ...limits })
    },
    async () => {
      const choice = choices()
      const { count } = await run('planRetryJobs', { ...name, ...choice, delayed: true })
      await expectLeaving('delayed', count, 'retryDelayedJobs', choice)
    },
    async () => {
      const state = pick(random, ['failed', 'done'] as const)
      const { counts, end, countedAt } = await run('queue', name)
      await expectLeaving(state, counts[state], 'clearQueue', { state, end, countedAt })
    },
    // The page offers these by the state that it shows.
    async () => {
      const job = { ...name, id: `j${below(random, added)}` }
      const state = (await run('job', job))?.state
      const [action, states, after] = pick(random, [
        ['retryJob', ['failed', 'cancelled'], 'waiting'],
        ['retryDelayedJob', ['delayed'], 'waiting'],
        ['cancelJob', ['waiting', 'delayed', 'cancelled'], 'cancelled'],
        ['removeJob', ['waiting', 'delayed', 'done', 'failed', 'cancelled'], undefined],
      ] as [string, string[], string | undefined][])
      expect(Object.values(await run(action, job))).toEqual([states.includes(state)])
      expect((await queue.get(job.id))?.state).toBe(states.includes(state) ? after : state)
    },
    async () => {
      await run('pauseQueue', { ...name, isPaused: true })
      expect((await queue.counts()).isPaused).toBe(true)
      await run('pauseQueue', { ...name, isPaused: false })
    },
  ]
  for (const step of [...steps, ...steps]
    .map((each) => [random(), each] as const)
    .sort(([one], [other]) => one - other))
    await step[1]()
}

async function records({ walrus, run, random }: World): Promise<void> {
  const settings = pick<object>(random, [{}, { cleanup: 'compact' }, { bufferBytes: 300 }])
  await walrus.topic('in', { codec: 'json', partitions: 3, ...settings })
  for (const id of numbers(12)) {
    const key = maybe(random, ['a', 'b', 'c'])
    const value = pick(random, [JSON.stringify('x'.repeat(100)), '1', '{', ''])
    const input = {
      ...{ topic: 'in', id: String(id), partition: maybe(random, [0, 2, 3]) },
      ...{ key: key && { format: 'text', text: key }, value: { format: value === '' ? 'none' : 'text', text: value } },
    }
    const plan = await run('planSend', input)
    const sent = await run('send', input)
    expect([sent.refused, sent.partition]).toEqual([plan.refused, plan.partition])
  }

  const later = await walrus.topic('later', { codec: 'json' })
  for (const id of ['a', 'b', 'c', 'd'])
    await later.schedule(id, { id, ...(random() < 0.5 ? { everyMs: DAY_MS } : { afterMs: DAY_MS }) })
  const listed = async () => (await run('scheduled', { topic: 'later' })).records
  let appended = 0
  for (const record of await listed()) {
    const action = pick(random, ['runScheduled', 'unschedule', ...(record.schedule ? ['pauseScheduled'] : [])])
    const name = { topic: 'later', id: record.id }
    expect(Object.values(await run(action, name))).toEqual([true])
    if (action === 'runScheduled') appended++
    await expect.poll(() => recordsOf(later)).toHaveLength(appended)
    const shown = async () => (await listed()).find(({ id }) => id === record.id)
    if (action === 'pauseScheduled') {
      expect((await shown())!.isPaused).toBe(true)
      await run('resumeScheduled', name)
    }
    await expect
      .poll(async () => (await shown())?.dueAt)
      .toBe(action !== 'unschedule' && record.schedule ? record.dueAt : undefined)
  }
}

async function entities({ walrus, run, random }: World): Promise<void> {
  const billing = await startBilling(walrus)
  onTestFinished(() => billing.stop())
  const keys = numbers(4).map((at) => `c${at}`)
  for (const key of keys) await billing.customers.get(key).ask.expect(DAY_MS)
  const waiting = async () => (await run('reminders', { topic: 'customers' })).reminders.map(({ key }) => key).sort()
  await expect.poll(waiting).toEqual(keys)
  const [reminded, deleted] = numbers(2).map(() => ({
    topic: 'customers',
    key: keys.splice(below(random, keys.length), 1)[0],
  }))
  expect((await run('entity', deleted)).reminders).toHaveLength(1)
  expect(await run('runReminder', { ...reminded, name: 'payment' })).toEqual({ isDue: true })
  expect(await run('deleteEntity', deleted)).toEqual({ deleted: true })
  await expect.poll(waiting).toEqual(keys)
  await expect.poll(() => run('entity', deleted)).toBeNull()
  expect(JSON.stringify((await run('entity', reminded)).events)).toContain('reminded')
}

const STORIES = { letters, groups, jobs, records, entities }
const SEEDS = 4

describe.for(Object.entries(STORIES))('the previews for %s', ([, story]) => {
  test.for(numbers(SEEDS).map((run) => SEED + run))('equal their effects (seed %i)', async (seed) => {
    const { walrus } = await openLog()
    const server = await listenConsole(walrus)
    onTestFinished(() => server.close())
    const run: Run = async (name: string, input: object) => {
      const { result, error } = await call(server.url, name, input)
      return error === undefined ? result : { refused: error.code }
    }
    await story({ walrus, run, random: randomOf(seed) })
  })
})

test("the stories have all of the page's actions", () => {
  const actions = Object.entries(OPERATIONS).filter(([, { isAction, isForCommands }]) => isAction && !isForCommands)
  const text = Object.values(STORIES).join()
  // Only the command calls this one, which has no preview.
  expect(actions.map(([name]) => name).filter((name) => !new RegExp(`["']${name}["']`).test(text))).toEqual([
    'retryAllJobs',
  ])
})
