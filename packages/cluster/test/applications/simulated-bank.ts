import type { Walrus } from '@walrus-log/actors'
import { pause } from '#cluster/machine.js'
import { onVirtualTime } from '../../../actors/test/simulation/virtual-time.js'
import auditor from '../bank/auditor.actor.js'
import { type Acknowledgement, Application, type BankOptions, isOutage } from '../bank/bank.js'
import { type Books, checkConsistent, checkFinished, readBooks, unfinished } from '../bank/oracle.js'
import type { Setting } from '../programs/connected-program.js'
import { seedsOf } from '../programs/programs.js'
import type { World } from '../world/world.js'
import { SimulatedProcess } from './simulated-process.js'
import { MessageWays } from './ways.js'

/** How long the bank may take to finish its work after the last fault. */
const FINISH_MS = 120_000
/** The longest pause of a teller while the bank is finishing. A teller notices that trading has stopped only after its pause. */
const PAUSE_MS_FINISHING = 50

export interface SimulatedBankOptions {
  bank: BankOptions
  /** Passed to `Cluster.connect`. */
  timeoutMs: number
  /** Tellers per application. */
  tellers: number
  pauseMsMax: number
  /** The share of applications that use only the inbox. */
  inboxShare?: number
  /** Prefix for application names, which must differ from those used before a restore. */
  prefix?: string
}

/** One application of the bank, and its process. */
export interface Seat {
  readonly number: number
  readonly process: SimulatedProcess
  /** Resolves when all parts of the application run. */
  readonly started: Promise<Application>
  application?: Application
  isStopping: boolean
}

/** A bank's applications on a simulated cluster, and all acknowledgements that they received. */
export class SimulatedBank {
  readonly world: World
  readonly options: SimulatedBankOptions
  /** The running application of each seat. */
  readonly seats = new Map<number, Seat>()
  readonly acknowledged: Acknowledgement[] = []
  /** Deposits that were booked before an operator discarded the partition that held them. */
  depositsDiscarded: Books['deposits'] = []
  /** The jumps of the clocks so far. */
  readonly jumps: [fromMs: number, toMs: number][] = []
  /** How long the receipt consumer's handler takes per call. */
  workMs: (seat: number) => number = () => 0
  readonly ways = new MessageWays()
  readonly #setting: Setting
  /** Functions that wake the paused tellers. */
  readonly #wakes = new Set<() => void>()
  #isFinishing = false
  #inspector: SimulatedProcess | undefined

  constructor(world: World, options: SimulatedBankOptions) {
    this.world = world
    this.options = options
    this.#setting = { world, seeds: seedsOf(world), timeoutMs: options.timeoutMs, wakeMs: () => 0 }
  }

  /** Starts another process that is connected to the cluster. */
  connect(hasRelay = true): SimulatedProcess {
    return new SimulatedProcess({ ...this.#setting, hasRelay, onDestination: this.ways.watch })
  }

  /** Updates the node addresses of all processes, as DNS would. */
  updateAddresses(): void {
    this.#setting.seeds.splice(0, Number.POSITIVE_INFINITY, ...seedsOf(this.world))
  }

  /** Starts an application in the seat, unless one runs there. */
  start(number: number, tellers = this.options.tellers): Seat {
    const known = this.seats.get(number)
    if (known !== undefined) return known
    const { world } = this
    const { bank, pauseMsMax, inboxShare = 0, prefix = '' } = this.options
    const hasRelay = inboxShare === 0 || world.random() >= inboxShare
    const process = this.connect(hasRelay)
    const { machine } = process.connected.program
    const onFault = (error: unknown): void => {
      if (!process.isOver) world.fail(new Error(`application ${process.host} has failed: ${error}`, { cause: error }))
    }
    const started = process.run(async (walrus) => {
      seat.application = new Application(walrus, bank, {
        seat: number,
        name: `${prefix}${process.host}`,
        tellers,
        pauseMsMax,
        auditor: onVirtualTime(auditor),
        random: world.random,
        work: () => this.workMs(number) > 0 && pause(machine, this.workMs(number)),
        pause: (ms) => this.#pause(process, ms),
        onAcknowledged: (acknowledgement) => {
          if (process.isOver) return
          world.say(`  application ${process.host} receives ${JSON.stringify(acknowledgement)}`)
          this.acknowledged.push(acknowledgement)
        },
        onFault,
      })
      await seat.application.start()
      world.say(`application ${process.host} runs`)
      return seat.application
    })
    const seat: Seat = { number, process, started, isStopping: false }
    started.catch((error) => seat.isStopping || onFault(error))
    this.seats.set(number, seat)
    world.say(`application ${process.host} starts in seat ${number}${hasRelay ? '' : ', without the relay'}`)
    return seat
  }

  #pause({ connected }: SimulatedProcess, ms: number): Promise<void> {
    const { after } = connected.program.machine
    return new Promise((resolve) => {
      const end = (): void => {
        this.#wakes.delete(wake)
        resolve()
      }
      const wake = (): void => void after(this.world.random() * 2 * this.world.net.delayMsMax, end)
      this.#wakes.add(wake)
      after(this.#isFinishing ? Math.min(ms, PAUSE_MS_FINISHING) : ms, end)
    })
  }

  /** Wakes every teller, so that a fault hits requests in flight. */
  wake(): void {
    for (const wake of this.#wakes) wake()
    this.#wakes.clear()
  }

  kill(seat: Seat, hasPower = true): void {
    seat.process.kill(hasPower)
    if (this.seats.get(seat.number) === seat) this.seats.delete(seat.number)
  }

  /** Stops the application as SIGTERM would. Resolves when the process has ended. */
  async stop(seat: Seat): Promise<void> {
    seat.isStopping = true
    await seat.process.run(async (walrus) => {
      await seat.application?.close()
      await walrus.close().catch((error: Error & { code?: string }) => {
        if (!isOutage(error) && error.code !== 'STOP_TIMEOUT') this.world.fail(error)
      })
    })
    this.world.say(`application ${seat.process.host} has stopped`)
    this.kill(seat)
  }

  /** Advances time until all applications are running. */
  async untilStarted(): Promise<void> {
    const started = [...this.seats.values()].map(({ started }) => started)
    await this.world.settled('all applications run', Promise.all(started), FINISH_MS)
  }

  /** Runs `use` in a separate process, and advances time until it succeeds. */
  inspect<Result>(what: string, use: (walrus: Walrus) => Promise<Result>): Promise<Result> {
    this.#inspector ??= this.connect()
    const { connected } = this.#inspector
    const used = this.#inspector.run((walrus) => connected.insist(() => use(walrus), 'OFFSET_OUT_OF_RANGE'))
    return this.world.settled(what, used, FINISH_MS)
  }

  async readBooks(): Promise<Books> {
    const books = await this.inspect('the books are read', readBooks)
    return { ...books, jumps: this.jumps, deposits: [...this.depositsDiscarded, ...books.deposits] }
  }

  #inAll<Result>(what: string, call: (application: Application) => Promise<Result>): Promise<Result[]> {
    const calls = [...this.seats.values()].map(({ process, application }) => process.run(() => call(application!)))
    return this.world.settled(what, Promise.all(calls), FINISH_MS)
  }

  /** Stops trading, waits for the consumers to finish, and checks the result with the oracle. */
  async finish(): Promise<ReturnType<typeof checkFinished>> {
    const { world, acknowledged } = this
    await this.untilStarted()
    await this.#inAll('all transfers are answered', (application) => {
      this.#isFinishing = true
      this.wake()
      return application.stopTrading()
    })
    const endMs = world.clock.nowMs() + FINISH_MS
    for (let waitMs = 400; ; waitMs *= 2) {
      await world.pass(waitMs)
      const books = await this.readBooks()
      checkConsistent(books, acknowledged)
      let left = unfinished(books, [], acknowledged)
      if (left === undefined) {
        const answers = await this.#inAll('the accounts answer', (application) => application.answers())
        left = unfinished(books, answers)
        // An unacknowledged standing order may have been appended since the books were read.
        if (
          left === undefined &&
          this.options.bank.dueMsMax !== undefined &&
          (await this.readBooks()).deposits.length > books.deposits.length
        )
          left = 'another order has been appended'
        if (left === undefined) return checkFinished(books, acknowledged, answers)
      }
      if (world.clock.nowMs() > endMs) throw new Error(`the bank does not finish: ${left}`)
      world.say(`  the bank has not finished: ${left}`)
    }
  }
}
