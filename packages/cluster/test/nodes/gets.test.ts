import { setImmediate as turn } from 'node:timers/promises'
import type { ActorRef } from '@walrus-log/actors'
import { WalrusError } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { CoordinatorCursors } from '#cluster/groups/coordinator-cursors.js'
import { GetMember, type GetMemberOptions } from '#cluster/groups/get-member.js'
import { thisMachine } from '#cluster/machine.js'
import type { GetResult } from '#cluster/net/calls/node-calls.js'
import { Gets } from '#cluster/node/api/gets.js'
import type { ReplicaProtocol } from '#cluster/replication/replica-calls.js'

const KEY = { group: '__get', topic: 'trips', createdMs: 1, partition: 0 }
const textsOf = (values: GetResult): string | null => values?.map(String).join() ?? null

/** A `GetMember` for a topic of 100 entries, each of which contains its offset. */
function begin(options: Partial<GetMemberOptions> = {}) {
  const commits: number[] = []
  const member = new GetMember({
    key: KEY,
    cursors: { commit: async ({ offset }) => void commits.push(offset), receiptOf: () => undefined },
    join: async () => ({ partition: 0, generation: 1, offset: 0, isRevoked: false }),
    endOf: async () => 100,
    trimmed: () => 0,
    read: async (first) => ({ first, values: [Buffer.from(String(first))] }),
    ...options,
  })
  const take = (request: number, node = 2, count = 2): Promise<string | null> =>
    member.take({ node, generation: 1, request, count, lease: 1 }).then(textsOf, ({ code }) => code)
  return { take, commits }
}

test('a repeated request, whether pending or answered, returns the same entries and advances the cursor once', async () => {
  const { take, commits } = begin({ endOf: () => turn(100) })
  expect(await Promise.all([take(1), take(1), take(1, 3)])).toEqual(['0,1', '0,1', '2,3'])
  expect(await take(1)).toBe('0,1')
  expect(commits).toEqual([2, 4])
})

test('requests are served in order of arrival, even if a later one learns the end offset first', async () => {
  const ends = [turn(100), Promise.resolve(100)]
  const { take } = begin({ endOf: () => ends.shift()! })
  expect(await Promise.all([take(1, 2), take(1, 3)])).toEqual(['0,1', '2,3'])
})

test('a request consumes no entries if it fails, is abandoned, or is repeated after it was answered with EMPTY', async () => {
  let end: number | undefined
  const { take, commits } = begin({
    endOf: async () => end ?? Promise.reject(new WalrusError('ASK_TIMEOUT', 'the holder is silent; retry')),
  })
  expect(await take(1)).toBe('ASK_TIMEOUT')
  end = 0
  expect(await take(1)).toBe(null)
  end = 100
  expect(await take(1)).toBe(null)
  expect(await Promise.all([take(2), take(3)])).toEqual(['ASK_TIMEOUT', '0,1'])
  expect(await take(2)).toBe('ASK_TIMEOUT')
  expect(commits).toEqual([2])
})

test('neither entries nor EMPTY are returned if the commit fails', async () => {
  const commit = () => turn().then(() => Promise.reject(new WalrusError('ASK_TIMEOUT', 'the lease is lost; retry')))
  const { take } = begin({ cursors: { commit, receiptOf: () => undefined }, endOf: async () => 2 })
  expect(await Promise.all([take(1), take(1, 3)])).toEqual(['ASK_TIMEOUT', 'ASK_TIMEOUT'])
})

test('an answer is limited to about a megabyte', async () => {
  const { take, commits } = begin({ read: async (first) => ({ first, values: [Buffer.alloc(400_000)] }) })
  await take(1, 2, 100)
  expect(commits).toEqual([3])
})

test('a coordinator that loses its lease while shortening the cursor log leaves the work to its successor', async () => {
  let isHolding = true
  const status = async () => ({ isHolding, lease: 1, first: 0, committed: 0, next: 0 })
  const replica = {
    ask: { status, with: () => ({ append: async () => true }) },
  } as unknown as ActorRef<ReplicaProtocol>
  const cursors = await CoordinatorCursors.open(
    { ...thisMachine, sooner: () => 1 },
    replica,
    1,
    async () => () => false,
  )
  const commit = () =>
    cursors.commit({ ...KEY, generation: 1, offset: 1 }, { node: 1, generation: 1, request: 1, first: 0 })
  isHolding = false
  await commit().catch(() => {})
  await turn()
  await expect(commit()).rejects.toThrow('; retry')
})

test('grants alone make a coordinator shorten the cursor log', async () => {
  const forgotten: number[] = []
  const replica = {
    ask: {
      status: async () => ({ isHolding: true, lease: 1, first: 0, committed: 0, next: 0 }),
      with: () => ({ append: async () => true }),
    },
    offer: { forget: (before: number) => forgotten.push(before) },
  } as unknown as ActorRef<ReplicaProtocol>
  const cursors = await CoordinatorCursors.open(
    { ...thisMachine, sooner: () => 0 },
    replica,
    1,
    async () => () => false,
  )
  await cursors.write([{ ...KEY, generation: 1, offset: 0 }])
  await cursors.catchUp()
  expect(forgotten).toEqual([0])
})

/** A node's `Gets`, whose requests are answered by the test. */
function beginGets() {
  const asked: { request: number; count: number; answer: (values: string[] | null | Error) => Promise<void> }[] = []
  const gets = new Gets(
    { ...thisMachine, after: (_ms, action) => thisMachine.after(0, action) },
    (request, count) =>
      new Promise((resolve, reject) => {
        const answer = async (values: string[] | null | Error): Promise<void> => {
          if (values instanceof Error) reject(values)
          else resolve(values?.map((value) => Buffer.from(value)) ?? null)
        }
        asked.push({ request, count, answer })
      }),
    () => 1,
  )
  const get = (signal = new AbortController().signal): Promise<string> => gets.next(signal).then(String)
  const next = async () => {
    while (asked.length === 0) await turn()
    return asked.shift()!
  }
  return { gets, get, next }
}

test('a partition that always has entries does not keep GETs from the others', async () => {
  const gets = new Gets(
    thisMachine,
    async (_request, _count, partition) => (partition === 1 ? null : [Buffer.from(String(partition))]),
    () => 3,
  )
  const seen = new Set<string>()
  for (let count = 0; count < 101; count++) seen.add(String(await gets.next(new AbortController().signal)))
  expect([...seen]).toEqual(['0', '2'])
})

test('new GETs wait while a request is in flight, and earlier unanswered GETs are served first', async () => {
  const { get, next } = beginGets()
  const answers = [get(), get()]
  const first = await next()
  answers.push(get(), get())
  await first.answer(['a'])
  const second = await next()
  await second.answer(['b', 'c'])
  await (await next()).answer(null)
  expect([first.count, second.count]).toEqual([2, 3])
  expect(await Promise.all(answers)).toEqual(['a', 'b', 'c', 'undefined'])
})

test('a retried request keeps its number, and asks for entries only for the clients that are still connected', async () => {
  const { get, next } = beginGets()
  const client = new AbortController()
  void get(client.signal)
  const answer = get()
  const first = await next()
  client.abort()
  await first.answer(new WalrusError('ASK_TIMEOUT', 'the keeper is silent; retry'))
  const again = await next()
  expect(again).toMatchObject({ request: first.request, count: 1 })
  await again.answer(['a'])
  expect(await answer).toBe('a')
})

test('a GET in flight fails when its topic is deleted', async () => {
  const { gets, get, next } = beginGets()
  const deleted = new WalrusError('UNKNOWN_TOPIC', 'unknown topic trips')
  const answer = get()
  await next()
  gets.close(deleted)
  await expect(answer).rejects.toBe(deleted)
})
