import type { Walrus } from '@walrus-log/actors'
import type { TortureCounts, Trace } from '../../../../core/test/simulation/run-seeds.js'
import { below, randomOf } from '../../../../core/test/support/random.js'
import { isOutage } from '../../bank/bank.js'
import type { Sharer } from '../../shared/one-host.js'
import { Scene } from '../../shared/simulation/scene.js'
import { oneOf } from '../../world/events.js'
import { chooseSinkOptions, FINISH_MS, type Process, type Sink, type SinkEvent, Sinks } from './sinks.js'

/** This stays below the host's limit of 8 restarts per minute. */
const FORWARDER_DEATHS_MAX = 4

interface Member {
  sharer: Sharer
  sink: Sink
}

/** Runs the sinks of `sinks.ts` on a shared log, while they and the database fail. Any of them may be the log's owner. */
export class SharedSinkStory {
  readonly #scene: Scene
  readonly #sinks: Sinks
  readonly #members: Member[] = []
  #forwarderDeaths = 0

  constructor(seed: number, counts: TortureCounts, trace?: Trace) {
    const random = randomOf(seed)
    const scene = new Scene(random, 'plain', { isMixed: false, areCountersSafe: false }, counts, trace)
    const options = chooseSinkOptions(random)
    const say = (line: string): void => scene.say(line)
    const count = (what: string): void => scene.count(what)
    say(JSON.stringify(options))
    this.#scene = scene
    this.#sinks = new Sinks({ clock: scene.host.clock, random, say, fail: scene.fail, count }, options)
  }

  async run(): Promise<void> {
    const scene = this.#scene
    const { emitWarning } = process
    process.on('unhandledRejection', scene.fail).on('uncaughtException', scene.fail)
    process.emitWarning = (warning) => scene.say(`  warning: ${warning}`)
    try {
      await this.#sinks.watchingCursors(() => this.#tell())
    } finally {
      await scene.release()
      await new Promise(setImmediate)
      process.emitWarning = emitWarning
      process.off('unhandledRejection', scene.fail).off('uncaughtException', scene.fail)
    }
  }

  async #tell(): Promise<void> {
    const scene = this.#scene
    const { random, host } = scene
    const { database } = this.#sinks
    for (let count = 2 + below(random, 2); count > 0; count--) this.#start()
    await scene.until('a batch is stored', () => database.rows.length > 0)
    const kinds = [this.#events, this.#sinks.events].flatMap((events) => [0, 1, 2].map(() => oneOf(random, events)))
    kinds.push(this.#sinks.lateWrite)
    const active = new Set<() => void>()
    for (let count = 4 + below(random, 6); count > 0; count--) {
      // Half of the faults begin during a call.
      if (random() < 0.5) await scene.pass(2000, () => database.inFlight > 0)
      const [name, action] = oneOf(random, kinds)
      scene.say(`EVENT: ${name} (the owner is ${host.owner?.pid})`)
      scene.count(name)
      const end = action()
      const endFault = (): void => {
        if (!active.delete(endFault)) return
        scene.say(`OVER: ${name}`)
        end?.()
      }
      active.add(endFault)
      host.clock.after(random() * oneOf(random, [300, 5000, 20_000]), endFault)
      await scene.pass(random() * oneOf(random, [10, 500, 5000]))
    }
    // A new record must not be needed to wake a sink.
    if (random() < 0.5) this.#sinks.isAppending = false
    if (random() < 0.6) await scene.pass(20_000, () => active.size === 0)
    scene.say('THE FAULTS END')
    for (const endFault of active) endFault()
    await scene.until('no sink is frozen', () => this.#sinks.frozen === 0)
    if (this.#living.length === 0) this.#start()
    let isFinished = false
    const finishing = this.#sinks.finish(this.#open().process)
    finishing.then(() => (isFinished = true), scene.fail)
    await scene.until('everything is stored, and the lag is 0', () => isFinished, FINISH_MS)
  }

  get #living(): Member[] {
    return this.#members.filter(({ sink }) => !sink.process.isOver && !sink.isStopping)
  }

  get #events(): SinkEvent[] {
    const { host, random } = this.#scene
    /** Half of the faults hit the owner. */
    const aimed = (action: (member: Member) => (() => void) | undefined) => () => {
      const living = this.#living
      const owner = living.find(({ sharer }) => sharer === host.owner)
      const member = owner !== undefined && random() < 0.5 ? owner : oneOf(random, living)
      if (member === undefined) return undefined
      this.#scene.say(`  it hits ${member.sink.process.name}`)
      return action(member)
    }
    const kill = ({ sharer }: Member): (() => void) => {
      host.kill(sharer)
      return () => this.#start()
    }
    const stop = (member: Member): (() => void) => {
      void this.#sinks.stop(member.sink).then(() => host.kill(member.sharer))
      return () => kill(member)()
    }
    const killForwarder = ({ sharer }: Member): undefined => {
      if (this.#forwarderDeaths++ < FORWARDER_DEATHS_MAX) sharer.log.killForwarder()
    }
    return [
      ['a sink is killed', aimed(kill)],
      ['a sink is stopped', aimed(stop)],
      ['a sink is frozen', aimed(({ sharer }) => host.suspend([sharer.main, sharer.forwarder]))],
      ['a sink blocks its event loop', aimed(({ sharer }) => host.suspend([sharer.main]))],
      ['a sink loses its forwarding thread', aimed(killForwarder)],
      ['a sink joins', () => void this.#start()],
    ]
  }

  #start(): void {
    const { sharer, process } = this.#open()
    this.#members.push({ sharer, sink: this.#sinks.start(process) })
  }

  #open(): { sharer: Sharer; process: Process } {
    const scene = this.#scene
    const { host } = scene
    const opened = new Promise<Walrus>((resolve) => {
      host
        .start(async (walrus) => resolve(walrus))
        // The owner may be frozen for longer than an opening waits.
        .catch((error) => (isOutage(error) ? host.kill(sharer) : scene.fail(error)))
    })
    const sharer = host.sharers.at(-1)!
    const { main } = sharer
    const process: Process = {
      name: `process ${sharer.pid}`,
      get isOver() {
        return main.isOver
      },
      after: main.machine.after,
      freeze: () => host.suspend([main, sharer.forwarder]),
      kill: () => host.kill(sharer),
      run: (use) => opened.then((walrus) => new Promise((resolve) => main.post(() => resolve(use(walrus))))),
    }
    return { sharer, process }
  }
}
