import { describe, expect, test } from 'vitest'
import { numbers } from '../../support/numbers.js'
import type { SimulatedSocket } from '../../world/sockets.js'
import { type Holder, QUEUE, type QueueScene, queueStory } from './scene.js'

const socketsOf = ({ world }: QueueScene, { process }: Holder): SimulatedSocket[] =>
  world.net.socketsOf(process.connected.forwarder)

/** Closes the worker's connections with a FIN, as its kernel or a proxy would. */
function hangUp(scene: QueueScene, holder: Holder): void {
  for (const socket of socketsOf(scene, holder)) socket.destroy()
}

/** Keeps the worker from connecting again for 3 s, beginning once the ends of its connections have arrived. */
async function keepAway({ world }: QueueScene, { process }: Holder): Promise<void> {
  const link = `${world.nodes[0].host}>${process.connected.forwarder.host}`
  world.net.cut.add(link)
  await world.pass(3000)
  world.net.cut.delete(link)
}

test("a dead worker's jobs return within a second of its hanging up, and no others", () =>
  queueStory(1, async (scene) => {
    const [dying, busy] = [await scene.holder(1), await scene.holder(1)]
    await scene.add('a', 'b')
    const idle = await scene.holder()
    hangUp(scene, dying)
    dying.process.kill()
    await scene.world.until('the job runs again', () => idle.started.length > 0, 1000)
    await scene.world.pass(10_000)
    expect([idle.started, busy.started.length, busy.aborted]).toEqual([dying.started, 1, []])
  }))

describe('a live worker keeps its jobs if', () => {
  test.each<[string, (scene: QueueScene, holder: Holder) => unknown]>([
    ['it hangs up, and connects again', hangUp],
    [
      'its connections are reset, and it cannot connect for some seconds',
      (scene, holder) => {
        for (const socket of socketsOf(scene, holder)) socket.resetAndDestroy()
        return keepAway(scene, holder)
      },
    ],
    [
      'a proxy closes its connections, and is away for some seconds',
      async (scene, holder) => {
        scene.world.net.proxied.add(holder.process.connected.forwarder.host)
        hangUp(scene, holder)
        await scene.world.pass(3000)
        hangUp(scene, holder)
        await keepAway(scene, holder)
      },
    ],
  ])('%s', (_, fault) =>
    queueStory(1, async (scene) => {
      const busy = await scene.holder(1)
      await scene.add('a')
      const idle = await scene.holder()
      await fault(scene, busy)
      await scene.world.pass(10_000)
      expect([busy.started, busy.aborted, idle.started]).toEqual([['a'], [], []])
      await busy.finish()
      expect(await scene.results('a')).toEqual(['a'])
    }),
  )
})

test.each([0, 1])('an idle worker gets a job within 20 s, although its connection %i has stalled', (index) =>
  queueStory(1, async (scene) => {
    const idle = await scene.holder()
    await scene.world.pass(20_000)
    const sockets = socketsOf(scene, idle)
    expect(sockets).toHaveLength(2)
    sockets[index].isStalled = true
    await scene.add('a')
    await scene.world.until('the job runs', () => idle.started.length > 0, 20_000)
  }),
)

test('many waits for results hold up no other result, in their own queue or another', { tags: 'deep' }, () =>
  queueStory(1, async (scene) => {
    const process = scene.process()
    const queues = await scene.run(process, (walrus) => Promise.all([QUEUE, 'other'].map((name) => walrus.queue(name))))
    await scene.run(process, async () => {
      await queues[0].add('input', { id: 'late', afterMs: 1e9 })
      for (const _ of numbers(0, 16_000)) queues[0].result('late').catch(() => {})
      for (const queue of queues) queue.work((input) => input)
    })
    await scene.world.pass(500)
    const run = () => Promise.all(queues.map(async (queue) => queue.result((await queue.add('soon')).id)))
    expect(await scene.world.settled('the results', process.run(run), 500)).toEqual(['soon', 'soon'])
  }),
)
