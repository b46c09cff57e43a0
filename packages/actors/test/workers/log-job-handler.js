// A job's handler that does what its input says. Jobs and tests signal each other through files in `input.directory`.

import fs from 'node:fs'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { resourceLimits, threadId } from 'node:worker_threads'
import { NonRetryableError } from '#actors/index.js'

const never = () => sleep(1e9)
let hasLeftTimer = false

/**
 * @param {{ kind: string, directory: string, value: any }} input
 * @param {import('#actors/index.js').WorkContext<any>} context
 */
export default async function handle({ kind, directory, value }, context) {
  const { id, signal, progress, postpone, saved, save, walrus } = context
  /** @param {string} name */
  const has = (name) => fs.existsSync(path.join(directory, name))
  /** @param {string} name @param {unknown} line */
  const note = (name, line = '') => fs.appendFileSync(path.join(directory, name), `${line}\n`)
  function spin(isOver = () => false) {
    while (!isOver()) {
      note(id)
      for (const endMs = Date.now() + 5; Date.now() < endMs;);
    }
  }
  /** @param {() => void} action */
  const leave = (action) => {
    hasLeftTimer = true
    setInterval(() => has('go') && action(), 5)
  }
  /** @type {Record<string, () => unknown>} */
  const KINDS = {
    thread: () => threadId,
    heap: () => resourceLimits.maxOldGenerationSizeMb,
    spin: () => spin(),
    'spin until go'() {
      for (let step = 1; step <= value; step++) progress(step)
      spin(() => has('go'))
      return threadId
    },
    async 'much progress'() {
      for (let step = 1; step <= value; step++) progress(step)
      await never()
    },
    async polite() {
      note(id)
      await sleep(1e9, 0, { signal }).catch(() => note('reason', signal.reason.code))
    },
    async context() {
      await (await walrus.topic('out')).append([id, context.tenant, context.attempt])
      if (saved === undefined) return save('postponed').then(() => postpone(1))
      if (context.attempt === 1) throw Object.assign(new Error('not yet'), { code: 'BUSY' })
      return { at: new Date(0), saved }
    },
    hopeless() {
      throw new NonRetryableError('no such address')
    },
    'throw a value'() {
      throw value
    },
    'many saves'() {
      note(id)
      spin(() => has('go'))
      for (let step = 1; step <= value; step++) void save([step, '.'.repeat(16_000)])
      note(id, 'saved')
      throw new Error('failed')
    },
    async 'save after go'() {
      note(id)
      spin(() => has('go'))
      await save(1)
      return 'fine'
    },
    unfit: () => new Map(),
    exit: () => process.exit(3),
    uncaught() {
      setTimeout(() => {
        throw new Error('from a timer')
      })
      return never()
    },
    unhandled() {
      void Promise.reject(new Error('from a promise'))
      return never()
    },
    'full heap'() {
      // Without a call such as this one, Node 26 never interrupts the loop.
      for (const kept = []; ;) kept.push(new Array(1000).fill(performance.now()))
    },
    'leave a throw': () =>
      leave(() => {
        throw new Error('late')
      }),
    'leave a loop': () => leave(spin),
    victim() {
      note('go')
      return hasLeftTimer ? never() : 'fine'
    },
    async append() {
      const out = await walrus.topic('out')
      let next = 0
      while (next < 3) await out.append(next++)
      note(id)
      for (;;) {
        out.append(next++).catch(() => {})
        for (const endMs = performance.now() + 0.2; performance.now() < endMs;);
      }
    },
    async rows() {
      for (let row = saved ?? 0; !has('go'); await save(++row)) note(id, row)
      return context.attempt
    },
    async days() {
      await save((saved ?? 0) + 1)
      return saved === 2 ? [saved, threadId] : postpone(86_400_000)
    },
  }
  return KINDS[kind]()
}
