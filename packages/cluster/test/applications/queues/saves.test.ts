import type { Walrus } from '@walrus-log/actors'
import { systemErrorCode } from '@walrus-log/core'
import { describe, expect, test } from 'vitest'
import { numbers } from '../../support/numbers.js'
import { start } from '../../world/events.js'
import type { WorldNode } from '../../world/world.js'
import { story } from '../denials-scene.js'
import { QUEUE, type QueueScene, queueStory } from './scene.js'

const STEP_MS = 100

/** Starts a process whose worker counts its job's steps, and saves each. The job's result is the last one. */
async function startCounter(scene: QueueScene) {
  const process = scene.process()
  const counter = {
    process,
    /** What each call began with, the saves that have resolved, and the codes of those that have rejected. */
    starts: [] as number[],
    stored: [] as number[],
    refusals: [] as string[],
    /** The job waits at this step. */
    stepsMax: Number.POSITIVE_INFINITY,
    isFinishing: false,
  }
  const worker = await scene.run(process, async (walrus) =>
    (await walrus.queue(QUEUE)).work<number>(async (_input, { saved: step = 0, save }) => {
      counter.starts.push(step)
      try {
        for (; !counter.isFinishing; await process.connected.pause(STEP_MS)) {
          if (step >= counter.stepsMax) continue
          await save(++step)
          counter.stored.push(step)
        }
      } catch (error) {
        // Neither a further save nor the result may count.
        const again = await save(-1).catch(systemErrorCode)
        counter.refusals.push(systemErrorCode(error), String(again))
        return -1
      }
      return step
    }),
  )
  await scene.world.pass(500)
  return Object.assign(counter, { worker })
}

type Counter = Awaited<ReturnType<typeof startCounter>>

function untilSaves({ world }: QueueScene, { stored }: Counter, count: number): Promise<unknown> {
  const wanted = stored.length + count
  return world.until('the job has got further', () => stored.length >= wanted, 30_000)
}

const ABORTED = ['HANDLER_ABORTED', 'HANDLER_ABORTED']

type Fault = (scene: QueueScene, leader: WorldNode) => unknown

describe('a job saves on, and its acknowledged state outlasts its worker, if the leader', () => {
  test.each<[string, Fault]>([
    ['loses power', ({ world }, leader) => world.kill(leader, true)],
    ['is frozen', ({ world }, leader) => world.pause(leader)],
    ['is cut off from the other nodes', (scene, leader) => scene.isolate(leader)],
  ])('%s', (_, fault) =>
    queueStory(3, async (scene) => {
      const { world } = scene
      const first = await startCounter(scene)
      await scene.add('a')
      await untilSaves(scene, first, 3)
      const [second, leader] = [await startCounter(scene), await scene.leader()]
      await fault(scene, leader)
      await untilSaves(scene, first, 5)
      expect([first.starts, first.refusals, second.starts]).toEqual([[0], [], []])

      // The other nodes must have a save by the time that it is acknowledged, so all of them stop right then.
      await untilSaves(scene, first, 1)
      first.process.kill()
      const others = world.nodes.filter((node) => node !== leader)
      for (const node of others) world.kill(node, true)
      for (const node of others) start(world, node)
      await world.until('the job moves', () => second.starts.length > 0, 60_000)
      await untilSaves(scene, second, 3)
      second.isFinishing = true
      const [steps] = (await scene.results('a')) as number[]
      expect([...first.stored, ...second.stored]).toEqual(numbers(1, steps + 1))
    }),
  )
})

test('a worker that was cut off changes nothing, although its save arrives after those of its successor', () =>
  queueStory(3, async (scene) => {
    const { world } = scene
    const first = await startCounter(scene)
    await scene.add('a')
    await untilSaves(scene, first, 3)
    const second = await startCounter(scene)
    for (const { host } of [first.process.connected.program, first.process.connected.forwarder])
      for (const node of world.nodes) world.net.cut.add(`${host}>${node.host}`).add(`${node.host}>${host}`)
    await world.until('the job moves', () => second.starts.length > 0, 30_000)
    const acknowledged = [...first.stored]
    expect(second.starts[0]).toBeGreaterThanOrEqual(acknowledged.at(-1)!)
    // The late save has a higher number than any of these, so only the lease keeps it out.
    second.stepsMax = second.starts[0] + 3
    await world.pass(1000)
    world.kill(await scene.leader(), false)
    world.net.cut.clear()
    await world.until('the worker learns of its loss', () => first.refusals.length > 0, 60_000)
    await world.pass(5000)
    expect([first.stored, first.refusals]).toEqual([acknowledged, ABORTED])
    expect(await scene.with((jobs) => jobs.get('a'))).toMatchObject({ state: 'running', saved: second.stepsMax })
    second.isFinishing = true
    expect([await scene.results('a'), first.starts, second.starts.length]).toEqual([[second.stepsMax], [0], 1])
  }))

test('a worker that closes during a failover hands its job over, and no step repeats', () =>
  queueStory(3, async (scene) => {
    const first = await startCounter(scene)
    await scene.add('a')
    await untilSaves(scene, first, 3)
    const second = await startCounter(scene)
    scene.world.kill(await scene.leader(), false)
    await scene.run(first.process, () => first.worker.close({ deadlineMs: 60_000 }))
    await untilSaves(scene, second, 1)
    // The save that has rejected is stored too.
    expect([first.refusals, second.starts]).toEqual([ABORTED, [first.stored.at(-1)! + 1]])
    second.isFinishing = true
    expect(await scene.results('a')).toEqual([second.stored.at(-1)])
    const job = await scene.with((jobs) => jobs.get('a'))
    expect([job?.attempts, job?.saved]).toEqual([1, undefined])
  }))

test(
  'the right to consume is enough for the first save, which records the feature',
  story(1, async (scene) => {
    const producer = await scene.application('producer', { produce: [QUEUE] })
    const consumer = await scene.application('consumer', { consume: [QUEUE] })
    const open = (walrus: Walrus) => walrus.queue(QUEUE)
    const { catalog } = scene.world.nodes[0].node!.parts
    await producer(async (walrus) => (await open(walrus)).add('input', { id: 'a' }))
    expect(catalog.features).not.toContain('revised-jobs')
    const result = await consumer(async (walrus) => {
      const jobs = await open(walrus)
      jobs.work((_input, { saved, save, postpone }) => saved ?? save('halfway').then(() => postpone(10)))
      return jobs.result('a')
    })
    expect(result).toBe('halfway')
    expect(catalog.features).toContain('revised-jobs')
  }),
)
