import { isWalrusError, type TopicRequest } from '@walrus-log/core'
import { ClusterDestination } from '#cluster/client/cluster-destination.js'
import { pause } from '#cluster/machine.js'
import { ClusterIdentity } from '#cluster/net/cluster-identity.js'
import type { Address } from '#cluster/net/wire/messages.js'
import type { Credentials } from '#cluster/security/access.js'
import {
  ForwardedLog,
  type ForwardedLogOptions,
  type SimulatedThread,
} from '../../../actors/test/simulation/forwarded-log.js'
import { asThread } from '../../../actors/test/simulation/virtual-time.js'
import type { Program } from '../world/program.js'
import type { World } from '../world/world.js'

export type Topic = Awaited<ReturnType<ForwardedLog['topic']>>
export type Producer = ReturnType<Topic['producer']>
type Watcher = Pick<ForwardedLogOptions, 'onShares' | 'onReleased'>

/** Settings shared by a story's clients. */
export interface Setting {
  world: World
  /** The seed addresses. The story updates this array in place, as if a DNS record had changed. */
  seeds: Address[]
  timeoutMs: number
  /** Defaults to the world's credentials at the time the client starts. */
  credentials?: Credentials
  /** How long a thread takes to wake up after another thread signals it. */
  wakeMs: () => number
  laneBytesMax?: number
  /** See `ForwardedLogOptions`. */
  hasRelay?: boolean
  /** Called for each forwarding thread. */
  onDestination?: (destination: ClusterDestination) => void
  /** How threads wait on shared memory. By default, the world checks the word after each event. */
  waitWhile?: SimulatedThread['machine']['waitWhile']
}

/** A client process, set up as by `Cluster.connect`. Each of its threads is a `Program` on the same host. */
export class ConnectedProgram {
  /** The main thread. */
  readonly program: Program
  readonly log: ForwardedLog
  /** The destination of the current forwarding thread. */
  destination!: ClusterDestination
  /** The current forwarding thread. */
  forwarder!: Program
  readonly #setting: Setting

  constructor(setting: Setting, watcher: Watcher = { onShares() {}, onReleased() {} }) {
    const { world, seeds, timeoutMs, laneBytesMax, hasRelay, credentials = world.credentials } = setting
    this.#setting = setting
    this.program = world.program()
    const identity = new ClusterIdentity()
    const startForwarder: ForwardedLogOptions['startForwarder'] = () => {
      const thread = world.program(this.program.host)
      this.forwarder = thread
      const known = new ClusterIdentity(identity.memory)
      this.destination = new ClusterDestination(thread.machine, seeds, timeoutMs, known, undefined, credentials)
      setting.onDestination?.(this.destination)
      return { ...this.#thread(thread), destination: this.destination }
    }
    const opener = this.#thread(this.program)
    this.log = asThread(
      this.program.machine,
      () => new ForwardedLog({ opener, startForwarder, laneBytesMax, hasRelay, ...watcher }),
    )
  }

  #thread(program: Program): SimulatedThread {
    const { world, wakeMs } = this.#setting
    const { nowMs, after, soon, random } = program.machine
    const posted: (() => void)[] = []
    const waitWhile = (words: Int32Array, at: number, value: number): Promise<void> =>
      new Promise((resolve) =>
        world.when(
          program,
          () => words[at] !== value,
          () => after(wakeMs(), resolve),
        ),
      )
    return {
      machine: { nowMs, after, soon, random, waitWhile: this.#setting.waitWhile ?? waitWhile },
      post(action) {
        posted.push(action)
        after(wakeMs(), () => posted.shift()!())
      },
      end() {
        program.isOver = true
        world.net.end(program, true)
      },
    }
  }

  pause(ms: number): Promise<void> {
    return pause(this.program.machine, ms)
  }

  /** Retries after a timeout, or after an error with one of `codes`. Rethrows any other error. */
  async insist<Result>(call: () => Promise<Result>, ...codes: string[]): Promise<Result> {
    for (;;) {
      try {
        return await call()
      } catch (error) {
        if (!isWalrusError(error) || !['NO_QUORUM', 'NOT_CONNECTED', ...codes].includes(error.code)) throw error
        this.#setting.world.say(`  program ${this.program.host} retries after ${error.message}`)
      }
    }
  }

  open(topic: string, request: TopicRequest = {}): Promise<Topic> {
    return this.insist(() => this.log.topic(topic, request), 'UNKNOWN_OUTCOME')
  }

  /** Reads the partition to its end. Returns the values by offset, with holes for offsets without a record. */
  read(topic: Topic, partition: number, ...codes: string[]): Promise<(string | undefined)[]> {
    return this.insist(
      async () => {
        const values: (string | undefined)[] = []
        for await (const batch of topic.read({ partition }))
          for (const { offset, value } of batch) values[offset] = value
        return values
      },
      ...codes,
    )
  }
}

/** Appends a batch of one record. Resolves to its offset (-1 if unknown), or to the error. */
export const append = (producer: Producer, value: string): Promise<number | Error> =>
  producer.appendBatch([value]).then(
    ([{ offset }]) => offset,
    (error: Error) => error,
  )
