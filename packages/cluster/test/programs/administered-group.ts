import { isWalrusError, systemErrorCode } from '@walrus-log/core'
import { oneOf } from '../world/events.js'
import type { World } from '../world/world.js'
import type { Load } from '../world/world-story.js'
import { ConnectedProgram, type Setting, type Topic } from './connected-program.js'
import { seedsOf, settingOf } from './programs.js'

const PARTITIONS = [0, 1]
const TOPIC = { partitions: PARTITIONS.length }
/** Offsets per block. Resets go to the start of a block, and consumers never leave their block. */
const BLOCK = 10
const BLOCKS = 8
/** The block number that means the group was deleted, and possibly recreated since. */
const DELETED = 0
const NOT_DONE = ['GROUP_ACTIVE', 'UNKNOWN_GROUP', 'NO_QUORUM', 'NOT_CONNECTED']

/** A period in which the group is certainly paused: from the reply to the pause request until the operator asks to end the pause. */
interface Pause {
  isOver: boolean
  /** Each partition's cursor when the resume was requested. Undefined if another reset or deletion may have taken effect since. */
  cursors?: number[] | undefined
}

/**
 * An operator resets, deletes, pauses and resumes a group. Meanwhile its consumers join, commit, leave and are cut off, and nodes fail.
 *
 * Invariants:
 * - The cursors of all partitions are in one block: that of the last successful change, or of a later change with an unknown outcome.
 *   So a change is atomic and durable, a refused change has no effect, and a late commit cannot undo a change.
 * - The same holds for whether the group is paused.
 * - A consumer that starts during a pause receives no record until the pause ends. It then neither repeats a record before the
 *   cursors nor skips one.
 */
export class AdministeredGroup implements Load {
  /** The outcomes of the operator's calls. */
  readonly outcomes: string[] = []
  readonly #setting: Setting
  readonly #operator: ConnectedProgram
  readonly #workers: ConnectedProgram[] = []
  readonly #done: Promise<void>
  readonly #consumed: Promise<void>[] = []
  readonly #activeFaults: (() => void)[] = []
  #block = DELETED
  #blocksInDoubt: number[] = []
  #isPaused = false
  #pausesInDoubt: boolean[] = []
  #pause: Pause | undefined
  #pauseLast: Pause | undefined
  #cursors: number[] = []
  /** `partition/offset` of each record read since the last reset during a pause. */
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
      await this.#checkGroup(topic)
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
    // Do not rely on the pause while a deletion is in doubt. The deletion could still take effect, which would end the pause.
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

  async #checkGroup(topic: Topic): Promise<void> {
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

  /** Checks the first record of a consumer that started during `pause`. */
  #checkFirst(pause: Pause, { partition, offset }: { partition: number; offset: number }): void {
    if (!pause.isOver) throw new Error(`record ${partition}/${offset} was delivered in a pause`)
    const cursor = pause === this.#pauseLast ? pause.cursors?.[partition] : undefined
    if (cursor === undefined) return
    this.outcomes.push('continued after a pause')
    if (offset < cursor || (offset > cursor && !this.#delivered.has(`${partition}/${offset - 1}`)))
      throw new Error(`the group continues at ${partition}/${offset} after a pause with its cursor at ${cursor}`)
  }

  /** Runs a series of short-lived consumers. A consumer that starts during a pause waits for the pause to end. */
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
      for (let isWaiting = pause !== undefined; isWaiting && record === undefined && this.#isRunning;) {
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

  /** Called before a node fault. Starts a change, and may cut a consumer off for longer than its session timeout. */
  wake(): void {
    const { world } = this.#setting
    const { random, net } = world
    this.#findNodes()
    this.#operator.program.machine.after(random() * 20, this.#wakeOperator)
    if (this.#workers.length === 0 || random() < 0.5) return
    const { host } = oneOf(random, this.#workers).program
    world.say(`EVENT: program ${host} is cut from all nodes`)
    const links = world.nodes.map((node) => `${host}>${node.host}`)
    const endFault = (): void => {
      for (const link of links) net.cut.delete(link)
    }
    for (const link of links) net.cut.add(link)
    this.#activeFaults.push(endFault)
    world.clock.after(6000 + random() * 6000, endFault)
  }

  #findNodes(): void {
    this.#setting.seeds.splice(0, Number.POSITIVE_INFINITY, ...seedsOf(this.#setting.world))
  }

  async end(): Promise<void> {
    this.#isRunning = false
    this.#findNodes()
    for (const endFault of this.#activeFaults) endFault()
    await this.#done
    await Promise.all(this.#consumed)
  }

  async check(): Promise<void> {
    this.#findNodes()
    await this.#checkGroup(await this.#operator.open('ledger', TOPIC))
    for (const { log } of [this.#operator, ...this.#workers]) log.kill()
  }
}
