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

/** What a story's programs have in common. */
export interface Setting {
  world: World
  /** As by a name whose addresses are kept up to date. */
  seeds: Address[]
  timeoutMs: number
  /** By default those of the world, when the program starts. */
  credentials?: Credentials
  /** How long a thread takes to notice what another one has done. */
  wakeMs: () => number
  laneBytesMax?: number
  /** How its threads wait on shared memory. By default the world looks at the word after each event. */
  waitWhile?: SimulatedThread['machine']['waitWhile']
}

/** A process that uses the cluster as `Cluster.connect` has it do. Each of its threads is a `Program` on its host. */
export class ConnectedProgram {
  /** Its main thread. */
  readonly program: Program
  readonly log: ForwardedLog
  /** That of its present forwarding thread. */
  destination!: ClusterDestination
  /** Its present forwarding thread. */
  forwarder!: Program
  readonly #setting: Setting

  constructor(setting: Setting, watcher: Watcher = { onShares() {}, onReleased() {} }) {
    const { world, seeds, timeoutMs, laneBytesMax, credentials = world.credentials } = setting
    this.#setting = setting
    this.program = world.program()
    const identity = new ClusterIdentity()
    const startForwarder: ForwardedLogOptions['startForwarder'] = () => {
      const thread = world.program(this.program.host)
      this.forwarder = thread
      const known = new ClusterIdentity(identity.memory)
      this.destination = new ClusterDestination(thread.machine, seeds, timeoutMs, known, undefined, credentials)
      return { ...this.#thread(thread), destination: this.destination }
    }
    const opener = this.#thread(this.program)
    this.log = asThread(
      this.program.machine,
      () => new ForwardedLog({ opener, startForwarder, laneBytesMax, ...watcher }),
    )
  }

  #thread(program: Program): SimulatedThread {
    const { world, wakeMs } = this.#setting
    const { nowMs, after, random } = program.machine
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
      machine: { nowMs, after, random, waitWhile: this.#setting.waitWhile ?? waitWhile },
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

  /** Calls again where the time limit has passed, or an error has one of the `codes`. Any other error is a fault. */
  async insist<Result>(call: () => Promise<Result>, ...codes: string[]): Promise<Result> {
    for (;;) {
      try {
        return await call()
      } catch (error) {
        if (!isWalrusError(error) || !['NO_QUORUM', 'NOT_CONNECTED', ...codes].includes(error.code)) throw error
        this.#setting.world.say(`  program ${this.program.host} is told ${error.message}`)
      }
    }
  }

  open(topic: string, request: TopicRequest = {}): Promise<Topic> {
    return this.insist(() => this.log.topic(topic, request))
  }

  /** What a reader without `follow` gets, by offset; nothing where an offset has no record. */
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

/** Appends a batch of one record. Resolves to its offset, which is -1 where it is not known, or to the refusal. */
export const append = (producer: Producer, value: string): Promise<number | Error> =>
  producer.appendBatch([value]).then(
    ([{ offset }]) => offset,
    (error: Error) => error,
  )
