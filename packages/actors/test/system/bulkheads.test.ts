import { expect, test } from 'vitest'
import { defineActor } from '#actors/index.js'
import { actorUrl, codeOf, startSystem, type TallyModule } from './fixture.js'

type TenantModule = typeof import('../workers/actor-tenant.js')

test('only eight bulkheads without actors keep their threads, and no thread ends before its actors', async () => {
  const { system, events } = await startSystem({ polling: false })
  const spawn = (bulkhead: string) => system.spawn<TallyModule>(actorUrl('tally'), { bulkhead, args: { start: 0 } })
  const endOf = async (bulkhead: string) =>
    (await events.next('thread-ended', ({ name }) => name === `shared "${bulkhead}"`)).end.reason

  await system.stop(await spawn('busy'))
  const busy = await spawn('busy')
  await system.stop(await spawn('busy'))

  let letStop!: () => void
  let hasStopped = false
  const mayStop = new Promise<void>((resolve) => {
    letStop = resolve
  })
  const porter = await system.spawn(
    defineActor<{ mayStop(): Promise<void>; stopped(): void }>(() => ({
      mayStop: () => mayStop,
      stopped() {
        hasStopped = true
      },
    })),
  )
  const parent = await system.spawn<TenantModule>(actorUrl('tenant'), {
    args: { porter },
    supervision: { onFailure: 'stop' },
  })
  await parent.ask.spawnIn('orphaned')
  parent.tell.exitThread()
  await system.watch(parent)

  expect(await codeOf(system.spawn(actorUrl('missing'), { bulkhead: 'failed' }))).toBe('SPAWN_FAILED')
  const tenants = await Promise.all([...'abcdefgh'].map(spawn))
  for (const tenant of tenants) await system.stop(tenant)
  expect(await endOf('failed')).toBe('stopped')
  letStop()
  expect(await endOf('orphaned')).toBe('stopped')
  await expect.poll(() => hasStopped).toBe(true)

  await system.stop(await spawn('failed'))
  expect(await endOf('a')).toBe('stopped')
  expect(await busy.ask.total()).toBe(0)
  const names = (await system.inspect()).threads.slice(1).map(({ name }) => name)
  expect(names.sort()).toEqual(['busy', 'failed', ...'bcdefgh'].map((name) => `shared "${name}"`).sort())
})
