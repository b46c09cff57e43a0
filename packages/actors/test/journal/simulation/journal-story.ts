import assert from 'node:assert/strict'
import type { TortureCounts, Trace } from '../../../../core/test/simulation/run-seeds.js'
import { below, type Random } from '../../../../core/test/support/random.js'
import { type List, type Process, SLOW_COMMIT_MS, settle, type World } from './worlds.js'

const METHODS = 'add add add addTwo addLater addAndWait addIfEven addIfEven addLaterIfEven look look'.split(
  ' ',
) as (keyof List)[]
const LASTING_FAULTS = ['full disk', 'missing segment', 'slow commits', 'blocked thread', 'restart'] as const
/** Long enough for every backoff to reach its maximum. */
const LASTING_MS = 15_000
/** The manual's bound: once a fault is remedied, waiting messages are handled within this time, plus their commits. */
const RESUME_MS = 10_000
const COMMITS_PER_MESSAGE = 2
const ROUND_MS = 200

interface Message {
  readonly key: string
  readonly method: keyof List
  readonly tag: string
  readonly id: string | undefined
  /** The process that first sent the message. */
  readonly by: Process
  isAnsweredAtOnce: boolean
  sendings: number
  answer?: unknown
  /** Whether the answer was trimmed before the sender read it, which `keepBytes` permits. */
  isOvertaken?: boolean
}

/**
 * Sends messages to lists while processes and threads die, stall, leave and join, appends fail, states are compacted, and answers and
 * inboxes are trimmed by size. It checks that:
 *
 * - no reply is contradicted later: each tag is at the index that its reply gave, and every list returned is a prefix of the final list;
 * - no tag appears twice, and the events of one command are adjacent;
 * - no reply is staler than the state that was known when its message was sent;
 * - a message with an id is handled once, and all its replies are equal;
 * - a sender's asks and tells to a key take effect in order, including those that only read or decide to store nothing;
 * - a handler that has finished does not run again once the log has caught up, even if its sender has not read the reply;
 * - after a last fault that lasts, and its remedy, every message from a live process is answered within `RESUME_MS`, and the lag falls to 0.
 */
export class JournalStory {
  readonly #world: World
  readonly #random: Random
  readonly #counts: TortureCounts
  readonly #trace: Trace | undefined
  readonly #processes: Process[]
  readonly #messages: Message[] = []
  /** The highest list length observed so far, by key. */
  readonly #known = new Map<string, number>()
  readonly #open = new Map<Process, number>()
  readonly #violations: unknown[] = []
  /** The tags whose handlers must not run again, with the number of all runs until then. */
  readonly #finished = new Map<string, number>()
  #lasting: (typeof LASTING_FAULTS)[number] | undefined
  #nowMs = 0

  constructor(world: World, random: Random, counts: TortureCounts, trace?: Trace) {
    this.#world = world
    this.#random = random
    this.#counts = counts
    this.#trace = trace
    this.#processes = Array.from({ length: world.processes }, () => this.#start())
  }

  async run(): Promise<void> {
    try {
      await this.#act()
      if (this.#processes.length > 1) await this.#killBehindBlockedSender()
      await this.#lastingFault()
      await this.#end()
    } finally {
      this.#world.close()
    }
  }

  async #act(): Promise<void> {
    const random = this.#random
    const faultRate = random() * 0.012
    for (let action = 200 + below(random, 1_200); action > 0; action--) {
      const choice = random()
      const index = below(random, this.#processes.length)
      const process = this.#processes[index]
      if (choice < faultRate) this.#fault(index)
      else if (choice < 0.03) await this.#passTime(below(random, 300))
      else if (choice < 0.6) for (let steps = below(random, 6); steps > 0; steps--) this.#world.step()
      else if (process.link.isPaused) process.link.isPaused = random() < 0.95
      else if (choice < 0.7) this.#sendSome(process)
      else process.system.step()
      await settle()
      this.#counts.actions++
    }
  }

  /** A sender is blocked after it has sent its messages. They are handled and the log catches up, in no time, and then the others die. */
  async #killBehindBlockedSender(): Promise<void> {
    const world = this.#world
    const index = below(this.#random, this.#processes.length)
    const sender = this.#processes[index]
    for (const { link } of this.#processes) link.isPaused = false
    for (let round = 0; round < 3; round++) {
      await this.#passTime(ROUND_MS)
      this.#sendSome(sender)
      await this.#catchUp()
    }
    const [failures, from] = [world.failures(), world.runs.length]
    for (let round = 0; round < 5; round++) this.#sendSome(sender)
    sender.link.isPaused = true
    await this.#catchUp()
    // A failed append loses its answers.
    if (world.failures() === failures)
      for (const tag of world.runs.slice(from)) this.#finished.set(tag, world.runs.length)
    for (const other of this.#processes.keys()) if (other !== index) this.#restart(other)
    this.#trace?.(`process ${index}: blocked, and the others died`)
    await this.#catchUp()
    await this.#passTime(1_000)
    await this.#catchUp()
  }

  async #lastingFault(): Promise<void> {
    const [world, random] = [this.#world, this.#random]
    const fault = LASTING_FAULTS[below(random, LASTING_FAULTS.length)]
    const index = below(random, this.#processes.length)
    if (fault !== 'blocked thread' && fault !== 'restart' && !world.inflict(fault)) return
    this.#lasting = fault
    this.#trace?.(`lasting: ${fault}`)
    this.#count(`lasting: ${fault}`)
    for (const { link } of this.#processes) link.isPaused = false
    for (let round = 0; round < 10; round++) this.#sendSome(this.#processes[round % this.#processes.length])
    if (fault === 'slow commits') return
    for (let steps = below(random, 100); steps > 0; steps--) if (world.step()) await this.#passTime(0)
    if (fault === 'blocked thread') this.#processes[index].link.isPaused = true
    // Only an opening reads the older segments.
    else if (fault !== 'full disk') this.#restart(index)
    if (fault === 'restart') return
    for (const untilMs = this.#nowMs + LASTING_MS; this.#nowMs < untilMs; await this.#passTime(1_000)) {
      const sender = this.#processes[below(random, this.#processes.length)]
      if (!sender.link.isPaused && random() < 0.3) this.#sendSome(sender)
      await this.#catchUp()
    }
  }

  #restart(index: number): void {
    const { link } = this.#processes[index]
    link.isDead = true
    this.#world.evict(link)
    this.#processes[index] = this.#start()
  }

  #start(): Process {
    this.#counts.recoveries++
    return this.#world.start(below(this.#random, 2 ** 31))
  }

  #fault(index: number): void {
    const process = this.#processes[index]
    const choice = this.#random()
    let name = 'process died'
    if (choice < 0.3) this.#restart(index)
    else if (choice < 0.55 && this.#processes.length > 1) {
      // The process continues, now or after a pause, as if it still owned its partitions.
      name = 'presumed dead'
      process.link.isPaused = this.#random() < 0.7
      this.#world.evict(process.link)
    } else if (choice < 0.75) {
      name = 'compaction'
      this.#world.compact()
    } else name = process.upset()
    this.#trace?.(`process ${index}: ${name}`)
    this.#count(name)
  }

  #count(name: string): void {
    this.#counts.faults.set(name, (this.#counts.faults.get(name) ?? 0) + 1)
  }

  async #passTime(ms: number): Promise<void> {
    this.#nowMs += ms
    this.#world.passTo(this.#nowMs)
    for (const { system, link } of this.#processes) if (!link.isPaused) await system.runAt(this.#nowMs)
  }

  #sendSome(process: Process): void {
    const random = this.#random
    const { keys, hasIds } = this.#world
    const earlier = this.#messages[below(random, this.#messages.length)]
    if (earlier?.id !== undefined && random() < 0.4) this.#send(process, earlier)
    for (let count = 1 + below(random, 3); count > 0; count--) {
      const tag = String(this.#messages.length)
      const method = random() < 0.02 ? 'fail' : METHODS[below(random, METHODS.length)]
      const id = hasIds && random() < 0.4 ? `id ${tag}` : undefined
      const message = {
        key: keys[below(random, keys.length)],
        method,
        tag,
        id,
        by: process,
        isAnsweredAtOnce: false,
        sendings: 0,
      }
      this.#messages.push(message)
      if (id !== undefined || random() < 0.8) this.#send(process, message)
      else {
        process.tell(message.key, method, tag)
        // The story learns from this reply that the tell is over.
        const look: Message = { ...message, method: 'look', tag: `${tag}?` }
        this.#messages.push(look)
        this.#send(process, look)
      }
    }
  }

  #send(process: Process, message: Message): void {
    const { key, id, method, tag } = message
    const isFirst = ++message.sendings === 1
    const known = this.#known.get(key) ?? 0
    const onAnswer = (answer: unknown): void => {
      this.#trace?.(`${method} ${tag} to '${key}': ${answer}`)
      message.answer ??= answer
      message.isAnsweredAtOnce ||= isFirst && message.sendings === 1
      assert.deepEqual(answer, message.answer, `${tag} got two different replies`)
      if (answer === -1) return
      const seen = typeof answer === 'number' ? answer : (answer as string[]).length
      assert(message.sendings > 1 || seen >= known, `${method} ${tag} has seen ${seen} of ${known} tags`)
      this.#known.set(key, Math.max(this.#known.get(key) ?? 0, method === 'look' ? seen : seen + 1))
    }
    const onRefusal = (error: Error & { code?: string }): void => {
      this.#trace?.(`${method} ${tag} to '${key}': ${error.code} ${error.cause}`)
      this.#count(`refused: ${error.code}`)
      // The message may have been handled, but never twice.
      message.isOvertaken = error.code === 'UNKNOWN_OUTCOME' && this.#world.hasOvertakenSender()
      if (message.isOvertaken) return
      if (this.#lasting === 'full disk' && [error, error.cause as Error].some((one) => /DISK_FULL/.test(String(one))))
        return
      assert(['ACTOR_FAILED', 'ALREADY_DONE'].includes(error.code!), error)
      assert(
        error.code !== 'ALREADY_DONE' || method.startsWith('addLater') || this.#hasFailing(key),
        `${tag} lost its reply`,
      )
      assert(
        id === undefined || error.code === 'ACTOR_FAILED' || message.answer === undefined,
        `${tag} was rejected after it had a reply`,
      )
    }
    this.#open.set(process, (this.#open.get(process) ?? 0) + 1)
    void process
      .ask(key, id, method, tag)
      .then(
        (answer) => process.link.isDead || onAnswer(answer),
        (error) => process.link.isDead || onRefusal(error),
      )
      .catch((error) => this.#violations.push(error))
      .finally(() => this.#open.set(process, this.#open.get(process)! - 1))
  }

  /** Whether a message that makes the handler throw was sent to this key. Such a throw also fails the asks that are waiting at that moment. */
  #hasFailing(key: string): boolean {
    return this.#messages.some((message) => message.key === key && message.method === 'fail')
  }

  async #drain(): Promise<void> {
    await this.#runWhile(
      () => this.#processes.some((process) => this.#open.get(process)),
      'messages are not answered in time',
    )
  }

  async #runWhile(holds: () => boolean, failure: string): Promise<void> {
    const commitMs = this.#lasting === 'slow commits' ? SLOW_COMMIT_MS : 0
    const open = this.#processes.reduce((sum, process) => sum + (this.#open.get(process) ?? 0), 0)
    const untilMs = this.#nowMs + RESUME_MS + open * COMMITS_PER_MESSAGE * commitMs
    while (holds()) {
      assert(this.#nowMs <= untilMs, failure)
      await this.#catchUp()
      await this.#passTime(commitMs || ROUND_MS)
    }
  }

  /** Runs until nothing more can happen without advancing the clock. */
  async #catchUp(): Promise<void> {
    do await this.#passTime(0)
    while (this.#stepSome())
  }

  #stepSome(): boolean {
    let steps = 0
    while (steps < 50 && this.#world.step()) steps++
    return steps > 0
  }

  async #end(): Promise<void> {
    const world = this.#world
    world.heal()
    for (const { link } of this.#processes) link.isPaused = false
    await this.#drain()
    // Wait out the backoff of entities that failed to activate.
    await this.#passTime(10_000)
    for (const pass of ['first', 'last']) {
      const [process] = this.#processes
      for (const key of world.keys) {
        const look: Message = {
          key,
          method: 'look',
          tag: pass,
          id: undefined,
          by: process,
          isAnsweredAtOnce: false,
          sendings: 0,
        }
        this.#messages.push(look)
      }
      if (pass === 'first')
        for (const message of this.#messages) if (message.id !== undefined) this.#send(process, message)
      await this.#drain()
      for (const look of this.#messages.slice(-world.keys.length)) this.#send(process, look)
      await this.#drain()
    }
    // Ask again, one message at a time, so that one reply cannot cause another to be trimmed.
    for (const look of this.#messages.slice(-world.keys.length).filter(({ isOvertaken }) => isOvertaken)) {
      this.#send(this.#processes[0], look)
      await this.#drain()
    }
    if (this.#violations.length > 0) throw this.#violations[0]
    for (const { tag, id } of this.#messages)
      if (id === undefined && this.#finished.has(tag))
        assert(!world.runs.includes(tag, this.#finished.get(tag)), `the finished handler of ${tag} ran again`)
    await this.#runWhile(() => world.lag() !== 0, 'the lag never reaches 0')
    for (const { key, answer } of this.#messages.slice(-world.keys.length))
      this.#check(key, answer as string[] | undefined)
  }

  #check(key: string, tags: string[] | undefined): void {
    assert(tags !== undefined, `'${key}' does not answer`)
    assert.deepEqual(this.#world.events(key) ?? tags, tags, `the events of '${key}' do not match its state`)
    assert.equal(new Set(tags).size, tags.length, `a tag appears twice: ${tags}`)
    const messages = this.#messages.filter((message) => message.key === key)
    this.#checkOrder(messages, tags)
    for (const { method, tag, answer } of messages) {
      const position = tags.indexOf(tag)
      if (method === 'look') {
        if (answer !== undefined) assert.deepEqual(answer, tags.slice(0, (answer as string[]).length), `look ${tag}`)
        continue
      }
      if (method === 'fail' || answer !== undefined) assert.equal(position, answer ?? -1, `${method} ${tag} in ${tags}`)
      if (method === 'addTwo')
        assert.equal(
          tags.indexOf(`${tag}+`),
          position < 0 ? -1 : position + 1,
          `only one of the two events of ${tag} is stored`,
        )
    }
  }

  /** Each message that has added or seen tags has a place in the list, and a sender's places never go back. */
  #checkOrder(messages: readonly Message[], tags: string[]): void {
    const lengthOf = new Map<Process, number>()
    for (const { method, tag, id, answer, by, isAnsweredAtOnce } of messages) {
      if (id !== undefined && !isAnsweredAtOnce) continue
      if (method.startsWith('addLater') && this.#world.isReentrant) continue
      const place = method === 'look' ? ((answer as string[] | undefined)?.length ?? -1) : tags.indexOf(tag)
      if (place < 0) continue
      assert(place >= (lengthOf.get(by) ?? 0), `${method} ${tag} has overtaken an earlier message: ${tags}`)
      lengthOf.set(by, method === 'look' ? place : place + 1)
    }
  }
}
