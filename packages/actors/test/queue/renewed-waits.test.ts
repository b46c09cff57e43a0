// The service ends each wait for a result after some seconds, and its caller asks again.

import { describe, expect, test } from 'vitest'
import { Script } from './script.js'
import { TICK_MS } from './service-world.js'

describe.for([{ keepMs: 0 }, { keepMax: 0 }, { keepBytesMax: 0 }])('with %o', (settings) => {
  /** Finishes a job between two requests of each of its two callers. */
  async function finishBetweenWaits() {
    const world = new Script()
    await world.configure(settings)
    world.add({ id: 'job' })
    const result = (caller: number) => world.send({ op: 'result', id: 'job', caller })
    expect(await world.clock.run(Promise.all([result(1), result(2)]), 60_000)).toEqual(['again', 'again'])
    await world.report(await world.take(), 'done')
    await world.ask({ op: 'leave', worker: 1, isCrash: false })
    return { world, result }
  }

  test('a job that finishes while its waits are renewed expires only after them', async () => {
    const { world, result } = await finishBetweenWaits()
    for (const caller of [1, 2]) {
      await world.clock.pass(100)
      expect(await world.clock.run(result(caller))).toMatchObject({ state: 'done' })
    }
    expect(await world.get('job')).toBeNull()
  })

  test('a job expires although its waits are never renewed', async () => {
    const { world } = await finishBetweenWaits()
    await world.clock.pass(3 * TICK_MS)
    expect(await world.get('job')).toBeNull()
  })
})
