import { isWalrusError, systemErrorCode } from '@walrus-log/core'
import { oneOf } from '../world/events.js'
import type { World } from '../world/world.js'
import type { Load } from '../world/world-story.js'
import { ConnectedProgram, type Setting, type Topic } from './connected-program.js'
import { seedsOf, settingOf } from './programs.js'

const PARTITIONS = [0, 1]
const TOPIC = { partitions: PARTITIONS.length }
/** Resets go to the beginning of a block of so many offsets, and consumers never leave a block. */
const BLOCK = 10
const BLOCKS = 8
/** The block of a group that is deleted, or has begun since. */
const DELETED = 0
const NOT_DONE = ['GROUP_ACTIVE', 'UNKNOWN_GROUP', 'NO_QUORUM', 'NOT_CONNECTED']

/** A time in which the group is certainly paused: from the reply to a pause until the operator asks for its end. */
interface Pause {
  isOver: boolean
  /** By partition, as the resumption was asked for. Undefined if a change was in doubt then, or has been asked for since. */
  cursors?: number[] | undefined
}

/**
 * An operator resets, deletes, pauses and resumes a group, while its consumers come, commit, go and are cut off, beside all that happens to the nodes.
 *
 * What has to hold: the cursors of all partitions are in one block. It is that of the last change that resolved, or of a later one with an
 * unknown outcome. So a change is atomic and durable, a refused one does nothing, and no late commit undoes one. The same holds
 * for whether the group is paused. A consumer that starts during a pause gets no record until its end, and then neither repeats a record
 * before the cursors nor skips one.
 */
export class AdministeredGroup implements Load {
  /** How the operator's calls have ended. */
  readonly outcomes: string[] = []
  readonly #setting: Setting
  readonly #operator: ConnectedProgram
  readonly #workers: ConnectedProgram[] = []
  readonly #done: Promise<void>
  readonly #consumed: Promise<void>[] = []
  readonly #mends: (() => void)[] = []
  #block = DELETED
  #blocksInDoubt: number[] = []
  #isPaused = false
  #pausesInDoubt: boolean[] = []
  #pause: Pause | undefined
  #pauseLast: Pause | undefined
  #cursors: number[] = []
  /** `partition/offset` of the records that were read since the last reset in a pause. */
  readonly #delivered = new Set<string>()
  #wakeOperator = (): void => {}
  #isRunning = true

  constructor(world: World) {
    this.#setting = settingOf(world, oneOf(world.random, [2000, 30_000]), () => world.random() * 5)
    this.#operator = new ConnectedProgram(this.#setting)
    this.#done = this.#operate().catch((error) => world.fail(error))
  }

  async #operate(): Promise<void> {
    const { world } = this.#setting
    const operator = this.#operator
    const topic = await operator.open('ledger', TOPIC)
    for (const partition of PARTITIONS) {
      const values = Array.from({ length: BLOCK * BLOCKS }, String)
      await operator.insist(() => topic.producer({ partition }).appendBatch(values), 'UNKNOWN_OUTCOME')
    }
    for (const worker of [0, 1].map(() => new ConnectedProgram(this.#setting))) {
      this.#workers.push(worker)
      this.#consumed.push(this.#consume(worker).catch((error) => world.fail(error)))
    }
    while (this.#isRunning) {
      await new Promise<void>((resolve) => {
        this.#wakeOperator = resolve
        operator.program.machine.after(world.random() * 1000, resolve)
      })
      if (world.random() < 0.3) await this.#setPaused(topic, !this.#isPaused)
      else {
        const isDeletion = world.random() < (this.#isPaused ? 0.1 : 0.3)
        await this.#change(topic, isDeletion ? DELETED : 1 + (this.outcomes.length % (BLOCKS - 1)))
      }
      await this.#look(topic)
    }
  }

  async #setPaused(topic: Topic, isPaused: boolean): Promise<void> {
    this.#endPause(this.#blocksInDoubt.length === 0 ? this.#cursors : undefined)
    const call = isPaused ? topic.pauseGroup('audit') : topic.resumeGroup('audit')
    const outcome = await call.then(
      () => (isPaused ? 'paused' : 'resumed'),
      (error) => (isWalrusError(error) ? error.code : Promise.reject(error)),
    )
    this.#setting.world.say(`  the ${isPaused ? 'pause' : 'resumption'}: ${outcome}`)
    this.outcomes.push(outcome)
    if (outcome === 'UNKNOWN_OUTCOME') this.#pausesInDoubt.push(isPaused)
    else if (outcome === 'paused' || outcome === 'resumed') [this.#isPaused, this.#pausesInDoubt] = [isPaused, []]
    else if (!NOT_DONE.includes(outcome)) await call
    // A deletion that comes late ends the pause.
    if (outcome === 'paused' && !this.#blocksInDoubt.includes(DELETED)) this.#pause = { isOver: false }
  }

  #endPause(cursors: number[] | undefined): void {
    if (this.#pause === undefined) return
    this.#pauseLast = Object.assign(this.#pause, { isOver: true, cursors })
    this.#pause = undefined
  }

  async #change(topic: Topic, block: number): Promise<void> {
    if (this.#pauseLast !== undefined) this.#pauseLast.cursors = undefined
    if (block === DELETED) this.#endPause(undefined)
    const call = block === DELETED ? topic.deleteGroup('audit') : topic.resetGroup('audit', { to: block * BLOCK })
    const outcome = await call.then(
      () => (block === DELETED ? 'deleted' : 'reset'),
      (error) => (isWalrusError(error) ? error.code : Promise.reject(error)),
    )
    this.#setting.world.say(`  the change to block ${block}: ${outcome}`)
    const isPausedReset = outcome === 'reset' && this.#pause !== undefined
    this.outcomes.push(isPausedReset ? 'reset in a pause' : outcome)
    if (isPausedReset) this.#delivered.clear()
    if (outcome === 'deleted') this.#isPaused = false
    if (outcome === 'UNKNOWN_OUTCOME') this.#blocksInDoubt.push(block)
    else if (outcome === 'deleted' || outcome === 'reset') [this.#block, this.#blocksInDoubt] = [block, []]
    else if (!NOT_DONE.includes(outcome)) await call
  }

  async #look(topic: Topic): Promise<void> {
    const [group] = await this.#operator.insist(() => topic.groups())
    const blocks = group?.partitions.map(({ cursor }) => Math.floor(cursor / BLOCK)) ?? [DELETED]
    const possible = [this.#block, ...this.#blocksInDoubt]
    if (new Set(blocks).size > 1 || !possible.includes(blocks[0]))
      throw new Error(`the cursors are in blocks ${blocks}, and should all be in one of ${possible}`)
    this.#block = blocks[0]
    this.#cursors = group?.partitions.map(({ cursor }) => cursor) ?? []
    const isPaused = group?.isPaused === true
    const mayBeDeleted = !isPaused && possible.slice(1).includes(DELETED)
    if (isPaused !== this.#isPaused && !this.#pausesInDoubt.includes(isPaused) && !mayBeDeleted)
      throw new Error(`the group is ${isPaused ? 'paused' : 'not paused'}, and no call explains that`)
    this.#isPaused = isPaused
  }

  /** The first record of a consumer that has started in that pause. */
  #checkFirst(pause: Pause, { partition, offset }: { partition: number; offset: number }): void {
    if (!pause.isOver) throw new Error(`record ${partition}/${offset} was delivered in a pause`)
    const cursor = pause === this.#pauseLast ? pause.cursors?.[partition] : undefined
    if (cursor === undefined) return
    this.outcomes.push('continued after a pause')
    if (offset < cursor || (offset > cursor && !this.#delivered.has(`${partition}/${offset - 1}`)))
      throw new Error(`the group continues at ${partition}/${offset} after a pause with its cursor at ${cursor}`)
  }

  /** By one short-lived consumer after the other. One that starts in a pause stays for its end. */
  async #consume(worker: ConnectedProgram): Promise<void> {
    const { random } = this.#setting.world
    const topic = await worker.open('ledger', TOPIC)
    const unlessUnavailable = (error: unknown): void => {
      if (!['NO_QUORUM', 'NOT_CONNECTED', 'UNKNOWN_OUTCOME', 'CONSUMER_FENCED'].includes(systemErrorCode(error)))
        throw error
    }
    for (; this.#isRunning; await worker.pause(random() * 4000)) {
      const consumer = topic.consumer('audit', { checkpoint: 'manual' })
      const pause = this.#pause
      const read = async () => ((await consumer.read(1).catch(unlessUnavailable)) ?? []).at(0)
      let record = await read()
      for (let isWaiting = pause !== undefined; isWaiting && record === undefined && this.#isRunning; ) {
        isWaiting = !pause!.isOver
        await worker.pause(500)
        record = await read()
      }
      if (record !== undefined && pause !== undefined) this.#checkFirst(pause, record)
      if (record !== undefined) this.#delivered.add(`${record.partition}/${record.offset}`)
      await worker.pause(random() * 1000)
      if (record !== undefined && record.offset % BLOCK < BLOCK - 1) await consumer.commit().catch(unlessUnavailable)
      await consumer.close().catch(unlessUnavailable)
    }
  }

  /** Something is about to happen to a node: a change is under way then, and a consumer may be cut off for longer than its session. */
  wake(): void {
    const { world } = this.#setting
    const { random, net } = world
    this.#findNodes()
    this.#operator.program.machine.after(random() * 20, this.#wakeOperator)
    if (this.#workers.length === 0 || random() < 0.5) return
    const { host } = oneOf(random, this.#workers).program
    world.say(`EVENT: program ${host} is cut from all nodes`)
    const ways = world.nodes.map((node) => `${host}>${node.host}`)
    const mend = (): void => {
      for (const way of ways) net.cut.delete(way)
    }
    for (const way of ways) net.cut.add(way)
    this.#mends.push(mend)
    world.clock.after(6000 + random() * 6000, mend)
  }

  #findNodes(): void {
    this.#setting.seeds.splice(0, Number.POSITIVE_INFINITY, ...seedsOf(this.#setting.world))
  }

  async end(): Promise<void> {
    this.#isRunning = false
    this.#findNodes()
    for (const mend of this.#mends) mend()
    await this.#done
    await Promise.all(this.#consumed)
  }

  async check(): Promise<void> {
    this.#findNodes()
    await this.#look(await this.#operator.open('ledger', TOPIC))
    for (const { log } of [this.#operator, ...this.#workers]) log.kill()
  }
}
