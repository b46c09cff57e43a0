// @ts-check
import { parentPort, workerData } from 'node:worker_threads'
import { ActorSystem, defineActor } from '#actors/index.js'

const { staysIn, ...handle } = workerData
const system = await ActorSystem.attach(handle)

if (staysIn) {
  const inside = defineActor(
    /** @param {import('#actors/index.js').ActorContext<{ total(): number }, undefined>} context */
    ({ registry, self }) => ({
      onStart: () => registry.register('inside', self),
      total: () => 3,
      onStop() {
        if (staysIn !== 'for long') return undefined
        parentPort?.postMessage('stopping')
        return new Promise(() => {})
      },
    }),
  )
  parentPort?.once('message', async () => {
    const left = await system.close().catch((/** @type {{ code: string }} */ error) => error.code)
    parentPort?.postMessage({ left })
  })
  await system.spawn(inside).ask.total()
  system.ref()
  parentPort?.postMessage('inside')
} else {
  const again = await ActorSystem.attach(handle)
  const tally = await system.find('tally')
  const same = await again.find('tally')
  const ask = /** @type {any} */ (tally).ask
  for (let n = 0; n < 5; n++) /** @type {any} */ (tally).tell.add(2)
  const total = await ask.total()
  const made = await again.spawn(new URL('./actor-tally.js', import.meta.url), {
    name: 'from-attached',
    args: { start: 1 },
  })
  const spawned = await /** @type {any} */ (made).ask.total()
  const { threads } = await system.inspect()
  await again.close()
  await system.close()
  const after = await system.find('tally').catch((error) => error.code)
  // This thread no longer owns its lanes.
  for (let n = 0; n < 100; n++) /** @type {any} */ (tally).tell.add(2)
  const asked = await ask.total().catch((/** @type {{ code: string }} */ error) => error.code)
  parentPort?.postMessage({ total, spawned, isSame: tally === same, kind: threads[2]?.kind, after, asked })
}
