// Checks a deploy while a queue is busy enough to pace its entries. See upgrade.test.ts for how the last release is built.

import { fork } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'
import { kill } from '../../packages/cluster/test/shared/sharers.js'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { waiting } from '../../packages/core/test/support/waiting.js'
import { openShared } from '../support/bundled.js'
import type { Note } from './busy-service.js'

const EARLIER = process.env['WALRUS_EARLIER_BUILD']
/** How many jobs a process adds between two steps of a deploy. */
const JOBS_BETWEEN = 500
/** Only a takeover can leave `isNew` unknown. There are five, each with up to 32 adds in flight. */
const UNKNOWN_MAX = 5 * 32

/** Starts `busy-service.js`, which adds and runs jobs until `end`. */
function startService(entry: string, directory: string, name: string, notesFile: string) {
  const words = [entry, directory, name, notesFile]
  const child = fork(new URL('./busy-service.js', import.meta.url), words, { execArgv: [] })
  onTestFinished(() => kill(child))
  const exited = once(child, 'exit')
  const state = { isOwner: false, newIds: 0, othersIds: 0, othersJobs: 0 }
  child.on('message', (change) => Object.assign(state, change))
  async function until(what: string, isDone: () => boolean): Promise<void> {
    const fail = () => Promise.reject(new Error(`${name} has exited`))
    while (!isDone()) await waiting(`${name} ${what}`, Promise.race([once(child, 'message'), exited.then(fail)]))
  }
  /** Waits until a count has risen by `step`. */
  function gains(count: 'newIds' | 'othersIds' | 'othersJobs', step: number): Promise<void> {
    const goal = state[count] + step
    return until(`gains ${count}`, () => state[count] >= goal)
  }
  async function end(how: 'close' | 'kill'): Promise<void> {
    if (how === 'kill') return kill(child)
    child.send('close')
    expect(await waiting(`${name} closes`, exited)).toEqual([0, null])
  }
  return { state, until, gains, end }
}

test.runIf(EARLIER !== undefined)(
  'a busy queue runs every acknowledged job through deploys and rollbacks, and only the add that made a job is new',
  { tags: 'deep' },
  async () => {
    const [directory, notesFile] = [temporaryDirectory(), path.join(temporaryDirectory(), 'notes')]
    const entries = { earlier: pathToFileURL(`${EARLIER}/dist/index.js`).href, present: 'walrus-log' }
    let owner = startService(entries.earlier, directory, 'earlier-first', notesFile)
    await owner.gains('newIds', JOBS_BETWEEN)
    for (const how of ['close', 'kill'] as const) {
      for (const build of ['present', 'earlier'] as const) {
        const next = startService(entries[build], directory, `${build}-after-${how}`, notesFile)
        await next.gains('newIds', 1)
        // Each adds jobs, loses ids to the other, and runs the other's jobs.
        await Promise.all(
          [owner, next].flatMap(({ gains }) => [
            gains('newIds', JOBS_BETWEEN),
            gains('othersIds', 1),
            gains('othersJobs', 1),
          ]),
        )
        expect(next.state.isOwner).toBe(false)
        await owner.end(how)
        await next.until('becomes the owner', () => next.state.isOwner)
        await next.gains('newIds', JOBS_BETWEEN)
        owner = next
      }
    }
    const queue = await (await openShared(directory)).queue<string, void>('busy')
    await owner.end('close')
    const lastRuns: Note[] = []
    queue.work((input, { id }) => void lastRuns.push({ kind: 'ran', id, input }), { parallel: 100 })
    await expect.poll(() => queue.counts()).toMatchObject({ waiting: 0, running: 0 })

    const lines = readFileSync(notesFile, 'utf8').match(/^\{.*\}$/gm)!
    const notes = [...lines.map((line): Note => JSON.parse(line)), ...lastRuns]
    const [adds, runs] = ['added', 'ran'].map((wanted) => notes.filter(({ kind }) => kind === wanted))
    const inputs = new Map(runs.map(({ id, input }) => [id, input]))
    expect(await queue.counts()).toMatchObject({ done: inputs.size, delayed: 0, failed: 0, cancelled: 0 })
    expect(adds.filter(({ id }) => !inputs.has(id))).toEqual([])
    // A job may run again after a takeover, but never with another add's input.
    expect(runs.filter(({ id, input }) => inputs.get(id) !== input)).toEqual([])
    const answered = adds.filter(({ isNew }) => isNew !== undefined)
    expect(answered.filter(({ id, input, isNew }) => isNew !== (inputs.get(id) === input))).toEqual([])
    expect(adds.length - answered.length).toBeLessThanOrEqual(UNKNOWN_MAX)
  },
)

test.runIf(EARLIER !== undefined)(
  "the last release's service counts no crash for a job that this build's worker has released",
  { tags: 'deep' },
  async () => {
    const directory = temporaryDirectory()
    const { Walrus } = await import(pathToFileURL(`${EARLIER}/dist/index.js`).href)
    await using _owner = await Walrus.open(directory, { shared: true })
    const queue = await (await openShared(directory)).queue('q')
    await queue.add(null, { id: 'long' })
    const started = Promise.withResolvers<void>()
    const worker = queue.work((_, { signal }) => {
      started.resolve()
      return once(signal, 'abort').then(() => signal.throwIfAborted())
    })
    await started.promise
    await worker.close()
    const { state, crashes = 0 } = (await queue.get('long'))!
    expect([state, crashes]).toEqual(['waiting', 0])
  },
)
