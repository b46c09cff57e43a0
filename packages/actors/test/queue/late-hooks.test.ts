// A call of a hook is due until its end is stored, however soon its job expires, and however late the next worker comes.

import { expect, test } from 'vitest'
import { ON_FAILED, type Outcome, type SentJob } from '#actors/log/queue/protocol/messages.js'
import { HOOK_GRACE_MS } from '#actors/log/queue/service/job-notices.js'
import { EAGER, MIB, Script } from './script.js'

const DAY_MS = 86_400_000
const hooks = ON_FAILED

/** A worker dies in `onFailed`, and the queue forgets that it had this hook. */
async function dieInHook(keepFailedMs: number): Promise<Script> {
  const world = new Script(EAGER)
  await world.configure({ keepFailedMs })
  const job = world.add({ id: 'a' })
  await world.take({ hooks })
  const outcomes: Outcome[] = [[job, world.sequence, 'failed', 0, ['error', null]]]
  expect(await world.ask({ op: 'report', worker: 1, outcomes, progress: [], hooks })).toHaveLength(1)
  await world.ask({ op: 'leave', worker: 1, isCrash: true })
  await world.clock.pass(2 * HOOK_GRACE_MS)
  return world
}

const noticesOf = async (world: Script): Promise<SentJob[] | undefined> =>
  (await world.clock.run(world.poll({ worker: 2, hooks })))!.notices

test.for([
  [0, 'service'],
  [0, 'successor'],
  [1.5 * HOOK_GRACE_MS, 'service'],
  [1.5 * HOOK_GRACE_MS, 'successor'],
] as const)('with keepFailedMs: %i, a %s repeats a call whose worker has died', async ([keepFailedMs, who]) => {
  const world = await dieInHook(keepFailedMs)
  if (who === 'successor') {
    await world.litter(40_000)
    world.crash()
  }
  expect(await world.get('a')).toBeNull()
  expect(await noticesOf(world)).toMatchObject([{ state: 'failed', note: ['error', null] }])
  expect(world.warnings).toEqual([])
})

test.for(['after a week', 'on a full disk'])(
  'without a worker, the call is given up %s, with a warning',
  async (when) => {
    const world = await dieInHook(0)
    if (when === 'on a full disk') world.roomBytes = MIB
    else world.clock.startDateMs += 7 * DAY_MS
    await world.counts()
    expect(world.warnings).toContainEqual(expect.stringContaining('has given up calling onFailed'))
    expect(world.log.entries.at(-1)!.entry).toMatchObject({ jobs: 0 })
    expect(await noticesOf(world)).toBeUndefined()
  },
)
