// A cluster's queue under a fault that lasts until its documented remedy is applied. Afterwards every healthy job must run once, in its order.

import { readWholeFile, systemErrorCode, verifyLog } from '@walrus-log/core'
import { afterEach, expect, test, vi } from 'vitest'
import { ReplicatedQueueLog } from '#cluster/node/api/queue-log.js'
import { numbers } from '../../support/numbers.js'
import { start } from '../../world/events.js'
import type { WorldNode } from '../../world/world.js'
import type { WorldStore } from '../../world/world-store.js'
import { type Jobs, QUEUE, type QueueScene, queueStory } from './scene.js'

afterEach(() => void vi.restoreAllMocks())

/** The manual's bound: work resumes within this time of the remedy. */
const RESUME_MS = 10_000
const FAULT_MS = 20_000
const WEEK_MS = 7 * 86_400_000

/** Adds jobs and runs them, and remembers which. */
class Backlog {
  readonly added: string[] = []
  readonly started: string[] = []
  readonly #scene: QueueScene
  #ids = 0

  constructor(scene: QueueScene) {
    this.#scene = scene
  }

  /** Adds jobs, `atOnce` at a time. Returns false as soon as a full disk has refused one. */
  add(count: number, atOnce = 1): Promise<boolean> {
    return this.#scene.with(async (jobs) => {
      for (let left = count; left > 0; left -= atOnce)
        if ((await Promise.all(numbers(0, atOnce).map(() => this.#addOne(jobs)))).includes(false)) return false
      return true
    })
  }

  async #addOne(jobs: Jobs): Promise<boolean> {
    const id = `job ${this.#ids++}`
    try {
      await jobs.add(`<${id}>`.padEnd(3000, '.'), { id })
      return this.added.push(id) > 0
    } catch (error) {
      if (systemErrorCode(error) !== 'DISK_FULL') throw error
      return false
    }
  }

  /** Starts a worker. The queue's handle is opened before `meanwhile`, which may stop the queue. */
  async work(meanwhile?: () => unknown): Promise<void> {
    const process = this.#scene.process()
    const jobs = await this.#scene.run(process, (walrus) => walrus.queue(QUEUE))
    await meanwhile?.()
    await this.#scene.run(process, async () => {
      jobs.work((_, { id }) => this.started.push(id) && 'sent', { parallel: 10 })
    })
  }

  async requireProgress(): Promise<void> {
    await this.#scene.world.until('all jobs have started', () => this.started.length >= this.added.length, RESUME_MS)
    expect(await this.#scene.results(this.added.at(-1)!)).toEqual(['sent'])
    expect(this.started).toEqual(this.added)
  }

  async requireAdds(): Promise<void> {
    await this.#scene.world.until('adds are accepted', () => this.add(1), RESUME_MS)
    await this.requireProgress()
  }
}

/** The queue's leader comes first. */
async function nodesOf(scene: QueueScene): Promise<WorldNode[]> {
  const leader = await scene.leader()
  return [leader, ...scene.world.nodes.filter((node) => node !== leader)]
}

async function restart({ world }: QueueScene, node: WorldNode, meanwhile = (): void => {}): Promise<void> {
  await world.settled('the node has stopped', world.stop(node))
  meanwhile()
  start(world, node)
  await world.until('the node serves', () => node.node !== undefined)
}

const RANKS = { 'the leader': [0], 'the followers': [1, 2], 'a majority': [0, 1], all: [0, 1, 2] }
const FULL_DISKS: { nodes: number; full: keyof typeof RANKS; filler: string }[] = [
  { nodes: 1, full: 'the leader', filler: 'the queue' },
  { nodes: 1, full: 'the leader', filler: 'another program' },
  { nodes: 3, full: 'all', filler: 'the queue' },
  { nodes: 3, full: 'all', filler: 'another program' },
  { nodes: 3, full: 'the followers', filler: 'the queue' },
  { nodes: 3, full: 'a majority', filler: 'another program' },
]

test.each(FULL_DISKS)(
  'a queue drains when $filler has filled the disks of $full among $nodes nodes',
  ({ nodes, full, filler }) =>
    queueStory(
      nodes,
      async (scene) => {
        const { world } = scene
        const backlog = new Backlog(scene)
        const isOwn = filler === 'the queue'
        await scene.with((jobs) => jobs.add('later', { id: 'next week', afterMs: WEEK_MS }))
        await backlog.add(isOwn ? 10 : 100, 10)
        await world.pass(1000)
        const disks = (await nodesOf(scene)).filter((_, rank) => RANKS[full].includes(rank)).map(({ disk }) => disk)
        const replays = vi.spyOn(ReplicatedQueueLog, 'open')
        for (const disk of disks) disk.bytesFree = isOwn ? 2_000_000 : 0
        expect(await backlog.add(1000, 10)).toBe(false)
        await world.pass(FAULT_MS)
        expect(await backlog.add(100, 10)).toBe(false)
        expect(await scene.with((jobs) => jobs.counts())).toMatchObject({ waiting: backlog.added.length })

        await backlog.work()
        await backlog.requireProgress()
        await scene.with((jobs) => jobs.clear('done'))
        if (!isOwn) for (const disk of disks) disk.bytesFree = 2_000_000
        await backlog.requireAdds()
        expect((await scene.partition()).first).toBeGreaterThan(0)
        expect(await scene.with((jobs) => jobs.get('next week'))).toMatchObject({ state: 'delayed' })
        expect(replays.mock.calls.length).toBeLessThanOrEqual(2)
      },
      { segmentBytes: 2 ** 20, leaseEntriesMax: 1e9 },
    ),
)

test.each([0, 1])('a queue accepts jobs while only disk %i of 3 is full', (rank) =>
  queueStory(
    3,
    async (scene) => {
      const backlog = new Backlog(scene)
      await backlog.add(10, 10)
      const replays = vi.spyOn(ReplicatedQueueLog, 'open')
      ;(await nodesOf(scene))[rank].disk.bytesFree = 0
      expect(await backlog.add(50, 10)).toBe(rank > 0)
      await backlog.work()
      await scene.world.pass(RESUME_MS)
      expect(await backlog.add(200, 10)).toBe(true)
      await backlog.requireProgress()
      expect(replays.mock.calls.length).toBeLessThanOrEqual(1)
    },
    { segmentBytes: 2 ** 20, leaseEntriesMax: 1e9 },
  ),
)

test('a backlog is cleared on full disks, after all nodes have restarted', () =>
  queueStory(
    3,
    async (scene) => {
      const backlog = new Backlog(scene)
      await backlog.add(10, 10)
      await scene.world.pass(1000)
      for (const { disk } of scene.world.nodes) disk.bytesFree = 2_000_000
      expect(await backlog.add(1000, 10)).toBe(false)
      for (const node of scene.world.nodes) await restart(scene, node, () => Object.assign(node.disk, { bytesFree: 0 }))
      expect(await scene.with((jobs) => jobs.clear('waiting'))).toBe(backlog.added.splice(0).length)
      await backlog.work()
      await backlog.requireAdds()
    },
    { segmentBytes: 2 ** 20, leaseEntriesMax: 1e9 },
  ))

const DAMAGES = [
  { damage: 'a damaged batch', remedy: 'put back' },
  { damage: 'a damaged batch', remedy: 'repaired' },
  { damage: 'a missing segment', remedy: 'put back' },
  { damage: 'a missing segment', remedy: 'repaired' },
]

test.each(DAMAGES)('a lone replica waits at $damage until it is $remedy', ({ damage, remedy }) =>
  queueStory(
    1,
    async (scene) => {
      const { world } = scene
      const [node] = world.nodes
      const { disk } = node
      const said = vi.spyOn(world, 'say')
      const backlog = new Backlog(scene)
      await backlog.add(20)
      await world.pass(1000)
      const directory = `/data/node-${node.id}`
      const folder = `${directory}/${QUEUE}/0`
      const segments = disk.list(folder).filter((name) => name.endsWith('.log'))
      const file = `${folder}/${segments.sort()[1]}`
      const intact = Buffer.from(readWholeFile(disk, file, 2 ** 20))
      const inFile = backlog.added.filter((id) => intact.includes(`<${id}>`))
      const hit = damage === 'a missing segment' ? inFile : [inFile[1]]
      const toggle = (): void => {
        if (damage === 'a missing segment')
          return disk.exists(file) ? disk.rename(file, '/data/aside') : disk.rename('/data/aside', file)
        const at = intact.indexOf(`<${hit[0]}>`)
        disk.open(file, 'write').write(Buffer.from([readWholeFile(disk, file, 2 ** 20)[at] ^ 1]), 0, 1, at)
      }
      await backlog.work(toggle)
      await world.pass(FAULT_MS)
      expect(said.mock.calls.join()).toContain('SEGMENT_CORRUPT')
      if (remedy === 'put back') toggle()
      else {
        backlog.added.splice(backlog.added.indexOf(hit[0]), hit.length)
        await restart(scene, node, () => {
          for (const { remaining } of verifyLog({ fs: disk, directory, topics: [QUEUE], repair: 'skip', nowMs: 0 }))
            expect(remaining).toEqual([])
        })
      }
      await backlog.requireProgress()
      await backlog.requireAdds()
    },
    { segmentBytes: 16 * 1024, leaseEntriesMax: 1e9 },
  ),
)

test.each(['put back', 'trimmed'])('a queue waits for a missing object until it is %s', (remedy) =>
  queueStory(
    1,
    async (scene) => {
      const { world } = scene
      const store = world.store as WorldStore
      const said = vi.spyOn(world, 'say')
      const backlog = new Backlog(scene)
      await scene.with((jobs) => jobs.topic.alter({ segmentEntries: 5, localRetention: { bytes: 1 } }))
      await backlog.add(20)
      const { catalog } = world.serving[0].node!.parts
      await world.until('the replica has dropped records', () => catalog.localFirst(`${QUEUE}/0`) > 5, 120_000)
      const { key } = store.objects().filter(({ level }) => level === 0)[1]
      const bytes = store.bucket.objects.get(key)!
      await backlog.work(() => restart(scene, world.nodes[0], () => store.bucket.objects.delete(key)))
      await world.pass(FAULT_MS)
      expect(said.mock.calls.join()).toContain('SEGMENT_CORRUPT')
      const before = Number(/where OFFSET is (\d+)/.exec(said.mock.calls.join())![1])
      const trim = (before: number) => scene.ask(world.nodes[0], (node) => node.trimAs(`${QUEUE}/0`, before, 'user'))
      await expect(trim(before + 1)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
      if (remedy === 'put back') store.bucket.objects.set(key, bytes)
      else backlog.added.splice(0, (await trim(before)).first)
      await backlog.requireProgress()
      await backlog.requireAdds()
    },
    { hasStore: true, leaseEntriesMax: 1e9 },
  ),
)
