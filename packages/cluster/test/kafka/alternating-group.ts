import { systemErrorCode } from '@walrus-log/core'
import { groupRequests } from '../../../kafka/test/offsets/requests.js'
import { Disconnected, KafkaClient } from '../../../kafka/test/support/client.js'
import { ConnectedProgram, type Setting, type Topic } from '../programs/connected-program.js'
import { seedsOf, settingOf } from '../programs/programs.js'
import { oneOf } from '../world/events.js'
import { addressOf, type World, type WorldNode } from '../world/world.js'
import type { Load } from '../world/world-story.js'
import { KAFKA_PORT } from './scene.js'

const RECORDS = 2000
/** The Kafka client closes its connection after this time, as a real one does when a node hangs. */
const REQUEST_TIMEOUT_MS = 3000
const TURNS_MIN = 80
const RETRIABLE_CODES = ['GROUP_ACTIVE', 'NO_QUORUM', 'NOT_CONNECTED', 'UNKNOWN_OUTCOME', 'CONSUMER_FENCED']

/**
 * A native consumer and a Kafka member compete for one group while faults hit the nodes. Each handles one record and leaves.
 *
 * Invariant: neither starts before an acknowledged Kafka commit, or before an offset at which either has started earlier. So no commit is
 * lost, no offset fetch is stale, and neither kind of commit undoes the other's progress. Neither skips a record.
 */
export class AlternatingGroup implements Load {
  readonly outcomes: string[] = []
  readonly #setting: Setting
  readonly #worker: ConnectedProgram
  readonly #done: Promise<unknown>
  /** A lower bound for the group's cursor. */
  #floor = 0
  /** The offset after the last record that either consumer has handled. */
  #handled = 0
  #isRunning = true
  /** The node that answered last. Requests go there until it refuses one, even if it is no longer the coordinator. */
  #coordinator: WorldNode | undefined

  constructor(world: World) {
    this.#setting = settingOf(world, 30_000, () => world.random() * 5)
    this.#worker = new ConnectedProgram(this.#setting)
    this.#done = this.#run().catch((error) => world.fail(error))
  }

  get isBusy(): boolean {
    return this.outcomes.length < TURNS_MIN
  }

  async #run(): Promise<void> {
    const topic = await this.#worker.open('ledger')
    const values = Array.from({ length: RECORDS }, String)
    await this.#worker.insist(() => topic.producer().appendBatch(values), 'UNKNOWN_OUTCOME')
    await Promise.all([this.#repeat(() => this.#natively(topic), 800), this.#repeat(() => this.#withKafka(), 400)])
  }

  async #repeat(turn: () => Promise<string>, pauseMsMax: number): Promise<void> {
    const { world } = this.#setting
    for (; this.#isRunning; await this.#worker.pause(world.random() * pauseMsMax)) {
      const outcome = await turn()
      world.say(`  a turn in the group: ${outcome}`)
      this.outcomes.push(outcome)
    }
  }

  /** `floor` is the lower bound that applied before the consumer sent its request. */
  #begins(who: string, offset: number, floor: number): void {
    if (offset < floor || offset > this.#handled)
      throw new Error(`${who} starts at ${offset}, but should start between ${floor} and ${this.#handled}`)
    this.#floor = Math.max(this.#floor, offset)
    this.#handled = Math.max(this.#handled, offset + 1)
  }

  async #natively(topic: Topic): Promise<string> {
    const floor = this.#floor
    const consumer = topic.consumer('audit', { checkpoint: 'manual' })
    const refused = (error: unknown): string => {
      if (!RETRIABLE_CODES.includes(systemErrorCode(error))) throw error
      return `native ${systemErrorCode(error)}`
    }
    const handle = async (): Promise<string> => {
      const [record] = await consumer.read(1)
      if (record === undefined) return 'native without a record'
      this.#begins('a native consumer', record.offset, floor)
      await this.#worker.pause(this.#setting.world.random() * 200)
      await consumer.commit()
      return 'native commit'
    }
    const outcome = await handle().catch(refused)
    await consumer.close().catch(refused)
    return outcome
  }

  async #withKafka(): Promise<string> {
    const { world } = this.#setting
    const { machine } = this.#worker.program
    const node = this.#coordinator ?? oneOf(world.random, world.nodes)
    this.#coordinator = undefined
    const socket = machine.net.connect({ host: addressOf(node.host), port: KAFKA_PORT })
    const timer = machine.after(REQUEST_TIMEOUT_MS, () => socket.destroy())
    try {
      const outcome = await this.#asMember(groupRequests(new KafkaClient(socket), 'audit', 'ledger'))
      if (outcome !== 'NOT_COORDINATOR') this.#coordinator = node
      return `kafka ${outcome}`
    } catch (error) {
      if (error instanceof Disconnected) return 'kafka disconnected'
      throw error
    } finally {
      timer.cancel()
      socket.destroy()
    }
  }

  async #asMember(group: ReturnType<typeof groupRequests>): Promise<string> {
    const member = await group.join()
    if (typeof member === 'string') return member
    const floor = this.#floor
    const cursor = await group.fetch()
    if (typeof cursor === 'string') return cursor
    const offset = Math.max(cursor.offset, 0)
    this.#begins('a Kafka member', offset, floor)
    await this.#worker.pause(this.#setting.world.random() * 300)
    const outcome = await group.commit({ offset: offset + 1, metadata: offset % 2 === 0 ? 'note' : '' }, member)
    if (outcome === 'NONE') this.#floor = Math.max(this.#floor, offset + 1)
    await group.leave(member)
    return outcome === 'NONE' ? 'commit' : outcome
  }

  wake(): void {
    this.#setting.seeds.splice(0, Number.POSITIVE_INFINITY, ...seedsOf(this.#setting.world))
  }

  async end(): Promise<void> {
    this.#isRunning = false
    this.wake()
    await this.#done
  }

  async check(): Promise<void> {
    this.wake()
    const topic = await this.#worker.open('ledger')
    const [group] = await this.#worker.insist(() => topic.groups())
    this.#begins('the next consumer', group?.partitions[0].cursor ?? 0, this.#floor)
    this.#worker.log.kill()
  }
}
