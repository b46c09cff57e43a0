import { fork } from 'node:child_process'
import { once } from 'node:events'
import { hostname } from 'node:os'
import path from 'node:path'
import type { Walrus } from '@walrus-log/actors'
import { lockHolder } from '@walrus-log/core'
import { expect, onTestFinished, test } from 'vitest'
import type { Account } from '../../../../test/face/actors.js'
import { blockHost } from '../../../../test/face/blocked.js'
import { programUrl } from '../../../../test/face/hosts.js'
import { FAULTY, inject, untilHit } from '../../../actors/test/transaction/support.js'
import { until } from '../nodes/node-processes.js'
import { appendNumbers, numbers, valuesOf } from '../support/numbers.js'
import { temporaryDirectory } from '../support/temporary.js'
import { kill, openShared } from './sharers.js'

/** Starts a process that owns the log, and runs all its entities. */
async function start(options: object) {
  const directory = temporaryDirectory()
  const child = fork(new URL('./blocker.js', import.meta.url), [directory, JSON.stringify(options)], {
    execArgv: [],
    stdio: ['pipe', 'inherit', 'inherit', 'ipc'],
  })
  onTestFinished(() => kill(child))
  await once(child, 'message')
  const block = async () => {
    child.send('block')
    await once(child, 'message')
  }
  const walrus = await openShared(directory)
  const inbox = await walrus.topic('accounts.inbox')
  const blocker = async () => (await inbox.describeGroup('entities')).members.find(({ pid }) => pid === child.pid)!
  return { directory, child, walrus, inbox, block, blocker }
}

test("a blocked process that runs the entity shows in the inbox's lag, and is named by the timeout of an ask", async () => {
  const { child, walrus, inbox, block, blocker } = await start({})
  const accounts = await walrus.entities<Account>(programUrl('account'), { topic: 'accounts', threads: 0 })
  expect(await accounts.get('a').ask.balance()).toBe(1)
  await block()
  accounts.get('a').tell.deposit(1)
  await until('the console would show the message', async () => (await inbox.describeGroup('entities')).lag > 0)
  await until('it is marked', async () => (await blocker()).blockedMs !== undefined)
  const named = `process ${child.pid} on ${hostname()} runs the entity, and its thread has been blocked`
  await until('a timeout names it', async () => {
    const error = await accounts
      .get('a')
      .ask.with({ timeoutMs: 1500 })
      .balance()
      .catch((error) => error)
    expect(error.code).toBe('ASK_TIMEOUT')
    return error.message.includes(named)
  })
  child.stdin!.end()
  expect(await accounts.get('a').ask.balance()).toBe(2)
})

test('a shard in a worker answers through the relay while the main thread is blocked, and an idle sender exits', async () => {
  const { directory, walrus, block } = await start({ threads: 1 })
  await block()
  const accounts = await walrus.entities<Account>(programUrl('account'), { topic: 'accounts', threads: 0 })
  const inboxRecords = async () => (await valuesOf(await walrus.topic('accounts.inbox'))).length
  // On a busy machine, a session may time out.
  await until('an ask skips the inbox', async () => {
    const before = await inboxRecords()
    await accounts.get('b').ask.deposit(1)
    return (await inboxRecords()) === before
  })
  const asker = fork(new URL('./asker.js', import.meta.url), [directory], { execArgv: [] })
  onTestFinished(() => kill(asker))
  expect(await once(asker, 'exit')).toEqual([0, null])
  expect(await accounts.get('a').ask.balance()).toBe(3)
})

test('with blockedTimeoutMs, entities move away from a blocked process and back, and handle each message once', async () => {
  const { child, walrus, block, blocker } = await start({ blockedTimeoutMs: 2000 })
  await block()
  const accounts = await walrus.entities<Account>(programUrl('account'), { topic: 'accounts', threads: 1 })
  const deposit = () =>
    Promise.all([...'abcdef'].map((key) => accounts.get(key).ask.with({ timeoutMs: 60_000 }).deposit(1)))
  expect(await deposit()).toEqual(Array(6).fill(2))
  expect(await blocker()).toMatchObject({ partitions: [] })
  child.stdin!.end()
  expect(await deposit()).toEqual(Array(6).fill(3))
  await until('it has its share again', async () => (await blocker()).partitions.length === 1)
  expect(await deposit()).toEqual(Array(6).fill(4))
})

test('a consumer in a worker keeps its partitions, and gets no others, while the main thread is blocked', async () => {
  const directory = temporaryDirectory()
  const isMoved = ({ other, worker }: Record<string, number>) => other + worker === 9
  const shares = await blockHost(await openShared(directory), ['shared', directory], isMoved)
  expect(shares).toEqual({ other: 6, main: 0, worker: 3 })
})

/** The stage that `blocked-stage.js` runs too. */
async function stageOf(walrus: Walrus) {
  const [jobs, done] = await Promise.all(['jobs', 'done'].map((name) => walrus.topic<number>(name, { codec: 'json' })))
  const blocker = async () => (await jobs.describeGroup('g')).members.find(({ name }) => name === 'blocker')
  /** Joins the group, and leaves it once the output has `count` records. */
  const runTo = async (count: number): Promise<void> => {
    await using consumer = jobs.consumer('g')
    void consumer.transform(({ value }, tx) => tx.append(done, value))
    await until('the output is complete', async () => (await valuesOf(done)).length >= count)
  }
  return { walrus, jobs, done, blocker, runTo }
}

function startStage(directory: string) {
  const child = fork(new URL('./blocked-stage.js', import.meta.url), [directory], {
    execArgv: [],
    stdio: ['pipe', 'inherit', 'inherit', 'ipc'],
  })
  onTestFinished(() => kill(child))
  return child
}

test('a member whose thread blocks while it joins is marked, and loses its partition', { tags: 'deep' }, async () => {
  const directory = temporaryDirectory()
  const { jobs, done, blocker, runTo } = await stageOf(await openShared(directory, FAULTY))
  await appendNumbers(jobs, 0, 3)
  // A join is answered only after its grant is written.
  inject(directory, { topic: '__cursors', call: 'write', action: 'hold' })
  const child = startStage(directory)
  await untilHit(directory)
  child.send('block')
  await once(child, 'message')
  inject(directory)
  await until('it is marked', async () => (await blocker())?.blockedMs !== undefined)
  expect(await blocker()).toMatchObject({ partitions: [0] })
  await runTo(3)
  expect(await valuesOf(done)).toEqual(numbers(0, 3))
})

test.each(['before', 'after'])(
  'a blocked process takes over the log %s it loses its partition, and the log and its backup have each result once',
  { tags: 'deep' },
  async (when) => {
    const [directory, backup] = [temporaryDirectory(), temporaryDirectory()]
    const first = await stageOf(await openShared(directory))
    await appendNumbers(first.jobs, 0, 6)
    const child = startStage(directory)
    await once(child, 'message')
    if (when === 'after') await first.runTo(6)
    await first.walrus.close()
    await until('it is the owner', async () => lockHolder(path.join(directory, 'default')) === child.pid)
    const { walrus, jobs, done, blocker, runTo } = await stageOf(await openShared(directory))
    await appendNumbers(jobs, 6, 7)
    await walrus.backup(backup)
    await runTo(7)
    expect(await blocker()).toMatchObject({ partitions: [], blockedMs: expect.any(Number) })
    child.stdin!.end()
    await appendNumbers(jobs, 7, 8)
    await until('it handles the next record', async () => (await valuesOf(done)).includes(7))
    expect(await valuesOf(done)).toEqual(numbers(0, 8))
    const restored = await stageOf(await openShared(backup))
    await restored.runTo(7)
    expect(await valuesOf(restored.done)).toEqual(numbers(0, 7))
  },
)
