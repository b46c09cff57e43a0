// Checks which of a queue's newer calls work beside 0.7.0, and that the others keep it out.

import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import type { JobInfo, JobQueue, OpenOptions, QueueOptions, Walrus } from 'walrus-log'
import { Cluster } from 'walrus-log'
import { NodeProcesses } from '../../packages/cluster/test/nodes/node-processes.js'
import { kill } from '../../packages/cluster/test/shared/sharers.js'
import { numbers } from '../../packages/cluster/test/support/numbers.js'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { startWalrus } from '../../packages/command/test/support/walrus-command.js'
import { memoryServer } from '../../packages/store/test/support/memory-server.js'
import { openLog, openShared } from '../support/bundled.js'
import { builtRelease } from './built-release.js'
import { openWith } from './open-with-release.js'

const EARLIER = builtRelease('0.7.0')
const EARLIER_NODE = { commandFile: `${EARLIER}/dist/cluster/command/main.js` }
const LACKS = /FORMAT_VERSION.*lacks \(revised-jobs\)/

const earlierBuild = (): Promise<typeof import('walrus-log') & { Cluster: typeof Cluster }> =>
  import(pathToFileURL(`${EARLIER}/dist/index.js`).href)

const openWithRelease = (directory: string, options?: OpenOptions) => openWith(EARLIER!, directory, options)

async function connect(cluster: typeof Cluster, nodes: NodeProcesses): Promise<Walrus> {
  const walrus = await cluster.connect(nodes.addresses(), { timeoutMs: 120_000 })
  onTestFinished(() => walrus.close())
  return walrus
}

/** Expects each call that needs the feature to be refused, and to leave the job `kept` as the only one. */
async function expectRefusals(walrus: Walrus, advice: RegExp): Promise<void> {
  const queue = await walrus.queue('jobs')
  await queue.add('first', { id: 'kept' })
  for (const call of [
    () => queue.add('second', { id: 'kept', replace: true }),
    () => queue.addAll([{ input: 'other' }, { input: 'second', id: 'kept', replace: true }]),
    () => queue.remove('kept'),
    () => queue.add('tick', { id: 'tick', everyMs: 60_000, overlap: 'skip' }),
    () => walrus.queue('jobs', { keepFailedMax: 1 }),
  ]) {
    const error = await call().catch((error) => error)
    expect(error, `${call}`).toMatchObject({ code: 'UNKNOWN_MESSAGE', message: expect.stringMatching(advice) })
    expect(error.message).toMatch(/replace, remove, overlap, keepFailedMax and save need .* walrus 0.8.0 or later/)
  }
  expect([await queue.list('waiting'), await queue.schedules()]).toMatchObject([[{ input: 'first' }], []])
}

describe.runIf(EARLIER !== undefined)('0.7.0', () => {
  test('refuses a directory, a backup, a bucket and an adopted log that use the feature', async () => {
    const [directory, backup, { store }] = [temporaryDirectory(), temporaryDirectory(), await memoryServer()]
    const walrus = await openLog(directory, { store })
    const queue = await walrus.queue('jobs')
    await queue.add('first', { id: 'job' })
    await walrus.backup(backup)
    await queue.add('second', { id: 'job', replace: true })
    await walrus.backup(backup)
    await walrus.close()
    const restored = temporaryDirectory()
    await (await openLog(restored, { store })).close()
    for (const [place, options] of [
      [directory, { store }],
      [restored, { store }],
      [backup, {}],
      [backup, { readOnly: true }],
      [backup, { shared: true }],
      [temporaryDirectory(), { store }],
      [store.url, { store, readOnly: true }],
    ] as const)
      expect.soft((await openWithRelease(place, options)).outcome, JSON.stringify(options)).toMatch(LACKS)

    const adopt = ['cluster', 'adopt', '--dir', backup]
    expect((await startWalrus(adopt, EARLIER_NODE).ended).stderr).toMatch(/lacks \(revised-jobs\)/)
    expect(await startWalrus(adopt).ended).toMatchObject({ code: 0 })
    const nodes = new NodeProcesses()
    await expect(nodes.start(1, { dataDir: backup, ...EARLIER_NODE })).rejects.toThrow(/lacks \(revised-jobs\)/)
    await nodes.start(1)
    expect((await nodes.status(1)).features).toContain('revised-jobs')
    const client = await connect(Cluster, nodes)
    expect(await (await client.queue('jobs')).list('waiting')).toMatchObject([{ input: 'second' }])
    await client.close()
  })

  test('prevents the first use in a shared log as its owner and as a client, and cannot join afterwards', async () => {
    const directory = temporaryDirectory()
    const join = () => openWithRelease(directory, { shared: true })
    const owner = await join()
    const walrus = await openShared(directory)
    await expectRefusals(walrus, /finish the deploy/)
    await owner.close()
    const queue = await walrus.queue('jobs')
    const client = await join()
    await expectRefusals(walrus, /finish the deploy/)
    await client.close()
    const later = await join()
    expect(later.outcome).toBe('open')
    await later.close()
    await expect.poll(() => queue.remove('kept')).toBe(true)
    expect((await join()).outcome).toMatch(LACKS)
    await walrus.close()
    expect((await join()).outcome).toMatch(LACKS)
  })

  test.each(['its owner', 'a client'])('holds up a save in a shared log as %s, but no other job', async (role) => {
    const directory = temporaryDirectory()
    const join = () => openWithRelease(directory, { shared: true })
    const owner = role === 'its owner' ? await join() : undefined
    const walrus = await openShared(directory)
    const earlier = owner ?? (await join())
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    onTestFinished(() => warn.mockRestore())
    const queue = await walrus.queue('jobs')
    const starts: unknown[] = []
    queue.work(
      async (input, { saved, save, postpone }) => {
        if (input === 'short') return input
        starts.push(saved)
        return saved ?? save('halfway').then(() => postpone(0))
      },
      { parallel: 2 },
    )
    await queue.add('long', { id: 'long' })
    await expect.poll(() => warn.mock.calls.join()).toMatch(/keeps trying.*save need .*finish the deploy/)
    expect(await queue.result((await queue.add('short')).id)).toBe('short')
    const job = await queue.get('long')
    expect([job?.state, job?.saved, job?.error]).toEqual(['running', undefined, undefined])

    await earlier.close()
    expect([await queue.result('long'), starts]).toEqual(['halfway', [undefined, 'halfway']])
    expect(await queue.get('long')).toMatchObject({ attempts: 1 })
    expect((await join()).outcome).toMatch(LACKS)
  })

  test.runIf(process.platform === 'linux')('prevents the first use while it is frozen through a takeover', async () => {
    const directory = temporaryDirectory()
    const first = await openShared(directory)
    const earlier = await openWithRelease(directory, { shared: true })
    earlier.child.kill('SIGSTOP')
    await expect.poll(() => readFileSync(`/proc/${earlier.child.pid}/status`, 'utf8')).toMatch(/State:\sT/)
    await first.close()
    const walrus = await openShared(directory)
    await expectRefusals(walrus, /finish the deploy/)
    await kill(earlier.child)
    expect(await (await walrus.queue('jobs')).remove('kept')).toBe(true)
    expect((await openWithRelease(directory)).outcome).toMatch(/LOCKED.*which shares it/)
  })

  test('prevents the first use in a cluster as the leader and as a member, and afterwards works only as a client', async () => {
    const nodes = new NodeProcesses()
    await nodes.start(1, EARLIER_NODE)
    const walrus = await connect(Cluster, nodes)
    await expectRefusals(walrus, /upgrade all nodes/)
    await nodes.stop(1)
    await nodes.start(1)
    await nodes.start(2, { join: 1, ...EARLIER_NODE })
    await nodes.at(1).drain(2)
    const queue = await walrus.queue('jobs')
    await expect.poll(() => queue.remove('kept').catch(String)).toMatch(/upgrade or remove node 2/)
    await expectRefusals(walrus, /upgrade (all nodes|or remove node 2)/)
    expect((await nodes.status(1)).features).not.toContain('revised-jobs')
    await nodes.stop(2)
    await nodes.start(2)

    await expect.poll(() => queue.add('second', { id: 'kept', replace: true })).toBeDefined()
    const earlier = await connect((await earlierBuild()).Cluster, nodes)
    const earlierQueue = await earlier.queue('jobs')
    earlierQueue.work((input) => input)
    await earlierQueue.add('third', { id: 'added' })
    expect([await earlierQueue.result('kept'), await queue.result('added')]).toEqual(['second', 'third'])
    const backup = temporaryDirectory()
    await walrus.backup(backup)
    await Promise.all([walrus.close(), earlier.close()])
    expect((await openWithRelease(backup)).outcome).toMatch(LACKS)

    const newcomer = nodes.spawn(3, { join: 1, ...EARLIER_NODE })
    await expect.poll(() => newcomer.output.stderr).toMatch(/revised-jobs/)
    const identity = () => readFileSync(path.join(nodes.folderOf(2), 'node.json'), 'utf8')
    await expect.poll(identity).toContain('revised-jobs')
    await nodes.stop(2)
    await expect(nodes.start(2, EARLIER_NODE)).rejects.toThrow(/lacks \(revised-jobs\)/)
  })
})

/** A client of each build. `handOver` closes the one of this build, and makes 0.7.0 run the queues' services. */
interface MixedDeploy {
  present: Walrus
  earlier: Walrus
  handOver(): Promise<void>
  /** Opens another client of this build. */
  join(): Promise<Walrus>
}

/** In each, this build runs the services at first. */
const DEPLOYS: Record<string, () => Promise<MixedDeploy>> = {
  async 'a shared log'() {
    const directory = temporaryDirectory()
    const present = await openShared(directory)
    const earlier = await (await earlierBuild()).Walrus.open(directory, { shared: true, writerThreadsMax: 1 })
    onTestFinished(() => earlier.close())
    async function handOver(): Promise<void> {
      await present.close()
      await earlier.topics()
    }
    return { present, earlier, handOver, join: () => openShared(directory) }
  },
  async 'a cluster'() {
    const nodes = new NodeProcesses()
    await nodes.start(1)
    const [present, earlier] = [await connect(Cluster, nodes), await connect((await earlierBuild()).Cluster, nodes)]
    async function handOver(): Promise<void> {
      await present.close()
      await nodes.kill(1)
      await nodes.start(1, EARLIER_NODE)
    }
    return { present, earlier, handOver, join: () => connect(Cluster, nodes) }
  },
}

const IDS = numbers(10, 30).map(String)
const isFailing = (input: unknown): boolean => Number(input) % 2 === 1
const OUTCOMES = IDS.map((id) => `${id} ${isFailing(id) ? 'Error: odd' : 'even'}`)
const outcomeOf = ({ id, error, result }: JobInfo): string => `${id} ${error ?? result}`

const addJobs = (queue: JobQueue) => queue.addAll(IDS.map((id) => ({ id, input: id, retryMs: [] })))

const handlerNoting = (runs: unknown[]) => (input: unknown) => {
  runs.push(input)
  if (isFailing(input)) throw new Error('odd')
  return 'even'
}

describe.runIf(EARLIER !== undefined).each(Object.keys(DEPLOYS))('hooks beside 0.7.0 in %s', (kind) => {
  test('hear of the jobs that 0.7.0 has run, and under its service of their own', async () => {
    const { present, earlier, handOver, join } = await DEPLOYS[kind]()
    const heard: string[] = []
    const hook = (job: JobInfo): void => void heard.push(outcomeOf(job))
    const hooks = { onDone: hook, onFailed: hook }
    const queue = await present.queue('jobs', { keepFailedMs: 0 })
    // This job occupies the worker with the hooks, so that the other one runs the rest.
    await queue.add('held', { id: 'held' })
    const listener = queue.work((_input, { signal }) => once(signal, 'abort'), { parallel: 1, ...hooks })
    await expect.poll(() => queue.get('held')).toMatchObject({ state: 'running' })
    const runs: unknown[] = []
    const worker = (await earlier.queue('jobs')).work(handlerNoting(runs))
    await addJobs(queue)
    await expect.poll(() => heard.toSorted()).toEqual(OUTCOMES)
    await Promise.all([worker.close(), queue.cancel('held')])
    await listener.close()
    expect([heard.splice(0).sort(), runs.splice(0).sort()]).toEqual([OUTCOMES, IDS])

    await handOver()
    const later = await join()
    const other = await later.queue('other', { keepFailedMs: 0 })
    const own = other.work(handlerNoting(runs), hooks)
    await addJobs(await earlier.queue('other'))
    await expect.poll(() => heard.length).toBe(IDS.length)
    await own.close()
    expect([heard.sort(), runs.sort()]).toEqual([OUTCOMES, IDS])
    await Promise.all([later.close(), earlier.close()])
  })

  test.each<[string, QueueOptions]>([
    ['have expired', { keepMs: 0, keepFailedMs: 0 }],
    ['exceed keepMax', { keepMax: 0 }],
    ['were cleared', {}],
  ])(
    '0.7.0 takes over while they are pending for jobs that %s, and runs each new job with such an id once',
    async (_, options) => {
      const { present, earlier, handOver } = await DEPLOYS[kind]()
      const queue = await present.queue('jobs', options)
      const runs: unknown[] = []
      let calls = 0
      const hang = () => new Promise<void>(() => void calls++)
      const worker = queue.work(handlerNoting(runs), { onDone: hang, onFailed: hang })
      await addJobs(queue)
      await expect.poll(() => calls).toBe(IDS.length)
      await worker.close()
      for (const state of ['done', 'failed'] as const) await queue.clear(state)
      expect(runs.splice(0).sort()).toEqual(IDS)
      expect(await addJobs(queue)).toEqual(IDS.map((id) => ({ id, isNew: true })))

      await handOver()
      const continued = await earlier.queue('jobs')
      expect(await continued.counts()).toMatchObject({ waiting: IDS.length, running: 0, done: 0, failed: 0 })
      continued.work(handlerNoting(runs))
      await expect.poll(() => continued.counts()).toMatchObject({ waiting: 0, running: 0 })
      expect(runs.sort()).toEqual(IDS)
      await earlier.close()
    },
  )
})
