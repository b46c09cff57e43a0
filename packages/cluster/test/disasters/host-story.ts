import path from 'node:path'
import { backupLog, isStubFile } from '@walrus-log/core'
import { DISKS, SimulatedHosts } from '../../../actors/test/simulation/simulated-host.js'
import { below } from '../../../core/test/support/random.js'
import { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { randomFaults, SimulatedBucket } from '../../../store/test/support/simulated-store.js'
import { withProcesses } from '../applications/simulated-process.js'
import { TOPIC } from '../kafka/simulation/brokers.js'
import { oneOf } from '../world/events.js'
import { addressOf, World } from '../world/world.js'
import { Clients, START_DATE_MS } from './clients.js'
import type { Checkpoint } from './ledger.js'
import { type Computer, MirroredProcess, type Surroundings } from './mirrored-process.js'

const DISASTERS = ['lost host', 'fenced writer', 'restored backup', 'power failure', 'kill'] as const
/** Roughly the number of disk calls that a process makes before it starts serving. */
const OPENING_CALLS = 600
/** If opening the log takes this long, the store's faults are switched off. */
const FAULTY_OPENING_MS = 20_000
type HostDisaster = (typeof DISASTERS)[number]

/**
 * Runs one host with a mirror, Kafka groups, a native group and scheduled records through up to three disasters. Kafka clients stay up, and
 * find each new host at the same address. See `ledger.ts` for the invariants.
 */
export class HostStory {
  readonly world: World
  readonly counts = new Map<string, number>()
  readonly #disasters: HostDisaster[]
  readonly #durability: 'disk' | 'os' | 'store'
  #around!: Surroundings
  #clients!: Clients
  #process!: MirroredProcess
  /** The computer that cannot reach the store. */
  #cutOff: Computer | undefined
  #computers = 0
  /** The first backup, which may be restored after other disasters. */
  #backup: { computer: Computer; checkpoint: Checkpoint } | undefined

  constructor(seed: number, trace?: (line: string) => void) {
    this.world = new World(seed, trace)
    this.world.clock.startDateMs = START_DATE_MS
    const { random } = this.world
    this.#disasters = [
      DISASTERS[seed % DISASTERS.length],
      ...Array.from({ length: below(random, 3) }, () => oneOf(random, DISASTERS)),
    ]
    this.#durability = oneOf(random, ['disk', 'disk', 'os', 'os', 'store'] as const)
  }

  readonly #count = (what: string): void => void this.counts.set(what, (this.counts.get(what) ?? 0) + 1)

  run(): Promise<void> {
    return withProcesses(async () => {
      const hosts = new SimulatedHosts()
      try {
        await this.world.catching(() => this.#run(hosts))
      } finally {
        hosts.release()
      }
    })
  }

  async #run(hosts: SimulatedHosts): Promise<void> {
    const { world } = this
    const durability = this.#durability
    const { random, clock } = world
    world.say(`durability ${durability}, with ${this.#disasters.join(', ')}`)
    const bucket = new SimulatedBucket({ clock, random })
    bucket.intercept = ({ client }) => (client === this.#cutOff?.folder ? 'failed' : undefined)
    const serviceHost = world.program().host
    this.#around = { world, hosts, bucket, serviceHost }
    const topic = { partitions: oneOf(random, [1, 1, 2]), durability, segmentEntries: 4, localRetention: { bytes: 1 } }
    const setting = { world, requestMs: oneOf(random, [2000, 8000]), count: this.#count }
    this.#clients = new Clients(setting, topic, () => [addressOf(serviceHost)])
    await this.#start(this.#newComputer('log/'))
    this.#clients.startKafka()
    if (random() < 0.3) bucket.faults = { ...randomFaults(random), silent: 0, lateMsMax: 8000 }
    await this.#clients.work(4)
    if (this.#disasters.includes('restored backup')) this.#backUp()

    let checkpoint = await this.#stored()
    for (const [index, disaster] of this.#disasters.entries()) {
      this.#count(disaster)
      if (random() < 0.7) this.#cutOff = this.#process.computer
      await this.#clients.work(1 + below(random, 4))
      const thaw = this.#clients.freezeMembers()
      world.say(`DISASTER: ${disaster}`)
      await this.#strike(disaster, checkpoint)
      // Sometimes start the next disaster before the bucket has recorded this one. Not after a restore, whose new prefix would be empty.
      const isLast = index === this.#disasters.length - 1
      if (!isLast && disaster !== 'restored backup' && random() < 0.3) {
        this.#cutOff = this.#process.computer
        thaw()
        continue
      }
      await this.#clients.resume(thaw)
      await this.#clients.work(below(random, 4), 2000)
      if (!isLast) checkpoint = await this.#stored()
    }
    bucket.heal()
    await this.#clients.finish()
    const { fs, computer } = this.#process
    const partition = path.join(computer.folder, 'data/default', TOPIC, '0')
    const segments = fs.list(partition).filter((name) => name.endsWith('.log'))
    if (segments.some((name) => isStubFile(fs, path.join(partition, name)))) this.#count('(stories with cold segments)')
  }

  /** Causes the disaster, and resolves once a new process is serving. The bucket has everything in the `stored` checkpoint. */
  async #strike(disaster: HostDisaster, stored: Checkpoint): Promise<void> {
    const { world } = this
    const durability = this.#durability
    const { records } = this.#clients
    const former = this.#process
    const { computer } = former
    const inBucket = (): Checkpoint => (durability === 'store' ? records.checkpoint() : stored)
    if (disaster === 'fenced writer') {
      this.#cutOff = computer
      await this.#recover(this.#newComputer(computer.prefix))
      await this.#clients.work(below(world.random, 4))
      this.#cutOff = undefined
      await world.until('the former writer finds that it is fenced', () => former.isFenced)
      former.kill(false)
      return records.lose(inBucket(), world.clock.dateMs())
    }
    former.kill(disaster === 'power failure' || (disaster !== 'kill' && world.random() < 0.5))
    this.#cutOff = undefined
    if (disaster === 'lost host') {
      records.lose(inBucket(), world.clock.dateMs())
      return this.#recover(this.#newComputer(computer.prefix))
    }
    if (disaster === 'restored backup') return this.#restore()
    if (disaster === 'power failure' && durability === 'os')
      records.lose(stored, world.clock.dateMs(), { isTorn: true })
    if (disaster === 'power failure') computer.bootMs = world.clock.dateMs()
    return this.#recover(computer)
  }

  #newComputer(prefix: string, disk = new SimulatedDisk()): Computer {
    const folder = path.join(DISKS, String(++this.#computers))
    disk.makeDirectory(folder)
    return { folder, disk, prefix, bootMs: this.world.clock.dateMs() }
  }

  /** Starts a process after a disaster. The first attempt may be killed after any disk call. */
  async #recover(computer: Computer): Promise<void> {
    const { world } = this
    if (world.random() < 0.3) {
      const process = new MirroredProcess(this.#around, computer)
      const callsMax = computer.disk.calls + below(world.random, OPENING_CALLS)
      process.start().catch((error) => world.fail(error))
      await world.pass(20_000, () => computer.disk.calls > callsMax)
      world.say('the opening is interrupted')
      this.#count('interrupted opening')
      process.kill(this.#durability !== 'os' && world.random() < 0.5)
    }
    await this.#start(computer)
  }

  async #start(computer: Computer, recovery?: 'truncate'): Promise<void> {
    const process = new MirroredProcess(this.#around, computer)
    // End the store's faults eventually. Failed requests are not retried here, and after each failure the log waits for its lease again.
    const healing = this.world.clock.after(FAULTY_OPENING_MS, () => this.#around.bucket.heal())
    await this.world.settled('the log opens', process.start(recovery), 2 * FAULTY_OPENING_MS)
    healing.cancel()
    this.#process = process
    try {
      await this.world.settled('the topic opens', this.#clients.attach(process))
    } catch (error) {
      // Mode 'strict' cannot always distinguish lost pages from corruption. The guide advises mode 'truncate' in that case.
      const mayHaveLostPages = this.#durability === 'os' && this.#disasters.includes('power failure')
      if (!mayHaveLostPages || recovery !== undefined || (error as { code?: string }).code !== 'SEGMENT_CORRUPT')
        throw error
      this.#count("(openings repeated with 'truncate')")
      process.kill(false)
      return this.#start(computer, 'truncate')
    }
    this.world.say(`${computer.folder} serves, after ${computer.disk.calls} calls to its disk`)
  }

  /** Waits until the bucket has everything acknowledged so far, and returns that checkpoint. */
  async #stored(): Promise<Checkpoint> {
    const checkpoint = this.#clients.records.checkpoint()
    const isStored = (): Promise<boolean> =>
      this.#process
        .run((walrus) => walrus.stored())
        .then(
          () => true,
          () => false,
        )
    await this.world.until('the bucket has everything', () => this.world.settled('stored()', isStored()))
    return checkpoint
  }

  #backUp(): void {
    const { fs, computer } = this.#process
    const checkpoint = this.#clients.records.checkpoint()
    const [directory, target] = ['data', 'backup'].map((name) => path.join(computer.folder, name, 'default'))
    fs.makeDirectory(target)
    Array.from(backupLog({ fs, directory, target, verify: false, nowMs: this.world.clock.dateMs() }))
    this.#backup = { computer: { ...computer, disk: computer.disk.clone() }, checkpoint }
  }

  /** Copies the backup to a new computer, which mirrors it to a new prefix. */
  #restore(): Promise<void> {
    const { computer: source, checkpoint } = this.#backup!
    const computer = this.#newComputer(`restored-${this.#computers}/`, source.disk.clone())
    computer.disk.rename(path.join(source.folder, 'backup'), path.join(computer.folder, 'data'))
    computer.disk.syncDirectory(computer.folder)
    this.#clients.records.lose(checkpoint, this.world.clock.dateMs())
    return this.#recover(computer)
  }
}
