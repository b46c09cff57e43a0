// An application's use of queues that it shares with applications of another build. Each adds jobs, and works on those of all.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { setTimeout as pause } from 'node:timers/promises'

/** @typedef {{ kind: 'plain' | 'flaky' | 'postponed' | 'endless', value: string }} Input */
/** @typedef {{ value: string, tenant?: string | undefined, attempt: number, saved: unknown, startedAt: number, worker: string }} Output */

const DELAY_MS = 30
const FAR_AT = Date.UTC(2126, 0, 1)
const TENANTS = ['a', 'b', 'c']

/**
 * Starts the workers. `round` uses each feature once, checks the outcomes, and resolves to the names of the workers that ran its jobs.
 *
 * @param {import('walrus-log').Walrus} walrus
 * @param {string} name
 */
export async function startMixedJobs(walrus, name) {
  /** @type {import('walrus-log').JobQueue<Input, Output>} */
  const work = await walrus.queue('work', { concurrencyPerTenant: 1 })
  const hanging = await walrus.queue('hanging')
  const parked = await walrus.queue(`${name}.parked`)
  const reported = await walrus.queue('reported')
  /** @param {import('walrus-log').JobInfo} job */
  const onFailed = ({ id }) => reported.add(null, { id })
  const workers = [
    work.work(
      async ({ kind, value }, { tenant, attempt, signal, progress, postpone, save, saved }) => {
        if (kind === 'flaky' && attempt === 1) await save(value)
        if (kind === 'flaky' && attempt === 1) throw new Error('flaky')
        if (kind === 'postponed' && Date.now() < Number(value)) return postpone(DELAY_MS)
        progress(value)
        if (kind === 'endless' && !signal.aborted) await once(signal, 'abort')
        return { value, tenant, attempt, saved, startedAt: Date.now(), worker: name }
      },
      { parallel: 2 },
    ),
    hanging.work(() => new Promise(() => {}), { timeoutMs: DELAY_MS, onFailed }),
  ]

  /** @param {string} id @param {Input} input @param {import('walrus-log').JobOptions} [options] */
  async function add(id, input, options) {
    // In a failover, `isNew` may be unknown.
    assert.notEqual((await work.add(input, { id, ...options })).isNew, false, id)
    assert.notEqual((await work.add({ kind: 'plain', value: 'duplicate' }, { id })).isNew, true, id)
  }

  /** @param {string} id @param {Input} input @param {import('walrus-log').JobOptions} options */
  async function run(id, input, options) {
    const earliestAt = Date.now() + (options.afterMs ?? 0)
    await add(id, input, options)
    const { value, tenant, attempt, saved, startedAt, worker } = await work.result(id)
    assert.deepEqual([value, tenant, attempt], [input.value, options.tenant, input.kind === 'flaky' ? 2 : 1], id)
    if (input.kind === 'flaky') assert.equal(saved, input.value, id)
    assert(startedAt >= earliestAt, `${id} has started ${earliestAt - startedAt} ms early`)
    return worker
  }

  /** @param {string} id @param {'delayed' | 'running'} state */
  async function cancel(id, state) {
    await add(id, { kind: 'endless', value: id }, state === 'delayed' ? { at: FAR_AT } : {})
    while ((await work.get(id))?.state !== state) await pause(5)
    assert.equal(await work.cancel(id), true, id)
    await assert.rejects(work.result(id), { code: 'JOB_CANCELLED' })
  }

  /** @param {string} id */
  async function timeOut(id) {
    await hanging.add(null, { id, retryMs: [0] })
    await assert.rejects(hanging.result(id), { code: 'JOB_FAILED', message: /HANDLER_TIMEOUT/ })
    assert.equal((await hanging.get(id))?.attempts, 2, id)
    while ((await reported.get(id)) === undefined) await pause(5)
  }

  /** @param {string} id */
  async function replace(id) {
    await add(id, { kind: 'plain', value: 'replaced' }, { at: FAR_AT })
    await work.add({ kind: 'plain', value: id }, { id, replace: true })
    assert.equal((await work.result(id)).value, id)
  }

  /** The id is the same in every round, so each removal must free it. @param {string} id */
  async function remove(id) {
    await add(id, { kind: 'plain', value: 'removed' }, { at: FAR_AT })
    assert.equal((await work.get(id))?.state, 'delayed', id)
    // In a failover, the call may be repeated, and then resolves to false.
    await work.remove(id)
    assert.equal(await work.get(id), undefined, id)
  }

  /** The ids are the same in every round, so each clear must free them. */
  async function clear() {
    const added = await parked.addAll(TENANTS.map((tenant) => ({ input: null, id: tenant, tenant })))
    assert(added.every(({ isNew }) => isNew !== false))
    assert.deepEqual(
      (await parked.list('waiting')).map(({ id }) => id),
      TENANTS,
    )
    await parked.clear('waiting')
    assert.deepEqual(await parked.list('waiting'), [])
    const { input, state, tenant, priority, dueAt } = (await parked.get('far')) ?? {}
    assert.deepEqual([input, state, tenant, priority, dueAt], [name, 'delayed', 'a', 7, FAR_AT])
  }

  await parked.add(name, { id: 'far', tenant: 'a', priority: 7, at: FAR_AT })
  return {
    /** @param {number} round */
    async round(round) {
      const value = `${name} ${round}`
      const [names] = await Promise.all([
        Promise.all([
          ...TENANTS.map((tenant, priority) =>
            run(`${value} ${tenant}`, { kind: 'plain', value }, { tenant, priority }),
          ),
          run(`${value} delayed`, { kind: 'plain', value }, { afterMs: DELAY_MS }),
          run(`${value} flaky`, { kind: 'flaky', value }, { retryMs: [DELAY_MS] }),
          run(`${value} postponed`, { kind: 'postponed', value: `${Date.now() + DELAY_MS}` }, {}),
        ]),
        cancel(`${value} unwanted`, 'delayed'),
        cancel(`${value} endless`, 'running'),
        timeOut(value),
        clear(),
        replace(`${value} replaced`),
        remove(`${name} removed`),
      ])
      return names
    },
    close: () => Promise.all(workers.map((worker) => worker.close())),
  }
}

/**
 * Checks that no finished job was lost or revived.
 *
 * @param {import('walrus-log').Walrus} walrus
 * @param {number} rounds of all applications together
 */
export async function expectMixedJobs(walrus, rounds) {
  const none = { waiting: 0, delayed: 0, running: 0, done: 0, failed: 0, cancelled: 0, isPaused: false }
  const [work, hanging, reported] = await Promise.all(
    ['work', 'hanging', 'reported'].map(async (name) => (await walrus.queue(name)).counts()),
  )
  assert.deepEqual(work, { ...none, done: (TENANTS.length + 4) * rounds, cancelled: 2 * rounds })
  assert.deepEqual(hanging, { ...none, failed: rounds })
  assert.deepEqual(reported, { ...none, waiting: rounds })
}
