import { fork, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { pathToFileURL } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'
import { kill, startSharer } from '../../packages/cluster/test/shared/sharers.js'
import { numbers, valuesOf } from '../../packages/cluster/test/support/numbers.js'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { waiting } from '../../packages/core/test/support/waiting.js'
import { writeQueues } from '../release-data/queues.js'
import { openShared } from '../support/bundled.js'
import { expectMixedJobs } from './mixed-jobs.js'
import { expectQueues } from './stored-queues.js'

// Checks a shared log against the last release's processes. See upgrade.test.ts for how that release is built.

const EARLIER = process.env['WALRUS_EARLIER_BUILD']
/** How many rounds of work a process does between two steps of a deploy. */
const ROUNDS_BETWEEN = 10

const APPEND = `
  const [entry, directory] = process.argv.slice(1)
  const append = async ({ Walrus }) => {
    const walrus = await Walrus.open(directory)
    process.stdin.on('end', () => walrus.close()).resume()
    return 'offset ' + (await (await walrus.topic('t', { codec: 'json' })).producer().append('released')).offset
  }
  import(entry).then(append).catch((error) => error.code).then(console.log)`

/** Appends a record with the last release, which keeps the log open until `close`. */
async function openWithRelease(directory: string) {
  const words = ['-e', APPEND, pathToFileURL(`${EARLIER}/dist/index.js`).href, directory]
  const child = spawn(process.execPath, words, { stdio: ['pipe', 'pipe', 'inherit'] })
  onTestFinished(() => kill(child))
  const [outcome] = await once(createInterface(child.stdout), 'line')
  return { outcome, close: () => Promise.all([once(child, 'exit'), child.stdin.end()]) }
}

test.runIf(EARLIER !== undefined)(
  'a shared log and a plain open of the last release exclude each other, and follow each other',
  async () => {
    const directory = temporaryDirectory()
    const before = await openWithRelease(directory)
    expect(before.outcome).toBe('offset 0')
    await expect(openShared(directory)).rejects.toMatchObject({ code: 'LOCKED' })
    await before.close()
    const owner = await startSharer(directory)
    const shared = await openShared(directory)
    await (await shared.topic('t')).producer({ producerId: 'named' }).append('shared')
    expect((await openWithRelease(directory)).outcome).toBe('LOCKED')
    await shared.close()
    await kill(owner)
    const after = await openWithRelease(directory)
    expect(after.outcome).toBe('offset 2')
    await after.close()
    expect(await valuesOf(await (await openShared(directory)).topic('t'))).toEqual(['released', 'shared', 'released'])
  },
)

/** Starts `shared-service.js`, which works until `finish`. */
async function startService(entry: string, directory: string, name: string, mailed: Set<string>) {
  const words = [entry, directory, name]
  const child = fork(new URL('./shared-service.js', import.meta.url), words, { execArgv: [] })
  onTestFinished(() => kill(child))
  const exited = once(child, 'exit')
  const state = { isOwner: false, rounds: 0, jobRounds: 0, workers: [] as string[], isFinished: false }
  child.on('message', ({ mail, ...change }: { mail?: string }) => {
    if (mail !== undefined) mailed.add(mail)
    Object.assign(state, change)
  })
  async function until(what: string, isDone: () => boolean): Promise<void> {
    const fail = () => Promise.reject(new Error(`${name} has exited`))
    while (!isDone()) await waiting(`${name} ${what}`, Promise.race([once(child, 'message'), exited.then(fail)]))
  }
  const service = {
    name,
    state,
    until,
    progress() {
      const { rounds, jobRounds } = state
      // The first round of jobs to end may have begun before this call.
      return until('makes progress', () => state.rounds >= rounds + ROUNDS_BETWEEN && state.jobRounds >= jobRounds + 2)
    },
    /** Ends the process between two rounds, and returns the values that it wrote. */
    async finish(how: 'close' | 'kill'): Promise<string[]> {
      child.send('finish')
      await until('finishes', () => state.isFinished)
      if (how === 'kill') await kill(child)
      else {
        child.send('close')
        expect(await waiting(`${name} closes`, exited)).toEqual([0, null])
      }
      return numbers(0, state.rounds).map((round) => `${name} ${round}`)
    },
  }
  await service.progress()
  return service
}

test.runIf(EARLIER !== undefined)(
  'processes of the last release and of this build share a log through deploys and rollbacks, with either as the owner',
  async () => {
    const directory = temporaryDirectory()
    const entries = { earlier: pathToFileURL(`${EARLIER}/dist/index.js`).href, present: 'walrus-log' }
    const mailed = new Set<string>()
    const written: string[] = []
    let jobRounds = 0
    let owner = await startService(entries.earlier, directory, 'earlier-first', mailed)
    for (const how of ['close', 'kill'] as const) {
      for (const build of ['present', 'earlier'] as const) {
        const next = await startService(entries[build], directory, `${build}-after-${how}`, mailed)
        await owner.progress()
        await owner.until(`has a job run by ${next.name}`, () => owner.state.workers.includes(next.name))
        await next.until(`has a job run by ${owner.name}`, () => next.state.workers.includes(owner.name))
        expect(next.state.isOwner).toBe(false)
        written.push(...(await owner.finish(how)))
        jobRounds += owner.state.jobRounds
        await next.until('becomes the owner', () => next.state.isOwner)
        await next.progress()
        owner = next
      }
    }
    const walrus = await openShared(directory)
    written.push(...(await owner.finish('close')))
    await expectMixedJobs(walrus, jobRounds + owner.state.jobRounds)

    const [orders, invoices] = await Promise.all([walrus.topic<string>('orders'), walrus.topic<string>('invoices')])
    await orders.consumer('billing', { follow: false }).transform(({ value }, tx) => tx.append(invoices, value!))
    await orders.consumer('mail', { follow: false }).each(({ value }) => void mailed.add(value!))
    written.sort()
    expect([...mailed].sort()).toEqual(written)
    for (const name of ['orders', 'invoices', 'debits', 'credits', 'due'])
      await expect
        .poll(async () => (await valuesOf(await walrus.topic(name))).sort(), { message: name })
        .toEqual(written)
  },
)

test.runIf(EARLIER !== undefined)(
  'a shard of the last release continues the entities of this build after a kill',
  async () => {
    const directory = temporaryDirectory()
    const present = await startService('walrus-log', directory, 'present', new Set())
    const { length: rounds } = await present.finish('kill')

    const earlier: typeof import('walrus-log') = await import(pathToFileURL(`${EARLIER}/dist/index.js`).href)
    await using walrus = await earlier.Walrus.open(directory, { shared: true, writerThreadsMax: 1 })
    const counter = earlier.defineJournaledActor<{ add(): number }, number, number, undefined>({
      initial: 0,
      apply: (count, added) => count + added,
      commands: (_context, { persist }) => ({ add: () => persist(1, (count) => count) }),
    })
    const counters = await walrus.entities(counter, { topic: 'counters' })
    const counts = await Promise.all(numbers(0, 8).map((key) => counters.get(`present ${key}`).ask.add()))
    expect(counts.reduce((sum, count) => sum + count)).toBe(2 * rounds + counts.length)
  },
)

test.runIf(EARLIER !== undefined)(
  'the last release continues queues with a job in every state and a checkpoint, which this build has written',
  async () => {
    const directory = temporaryDirectory()
    const present = await openShared(directory)
    const stored = await writeQueues(present, { isRunning: false, hasRevisions: true, hasCountsAndPlaces: true })
    await present.close()

    const earlier: typeof import('walrus-log') = await import(pathToFileURL(`${EARLIER}/dist/index.js`).href)
    await using walrus = await earlier.Walrus.open(directory, { shared: true, writerThreadsMax: 1 })
    await expectQueues(walrus, stored)
  },
)
