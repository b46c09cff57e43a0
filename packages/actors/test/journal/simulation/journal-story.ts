import assert from 'node:assert/strict'
import type { TortureCounts, Trace } from '../../../../core/test/simulation/run-seeds.js'
import { below, type Random } from '../../../../core/test/support/random.js'
import { type List, type Process, settle, type World } from './worlds.js'

const METHODS: (keyof List)[] = ['add', 'add', 'add', 'addTwo', 'addLater', 'addAndWait', 'addIfEven', 'look', 'look']

interface Message {
  readonly key: string
  readonly method: keyof List
  readonly tag: string
  readonly id: string | undefined
  /** Its first sending: by whom, and whether that has its answer. */
  readonly by: Process
  isAnsweredAtOnce: boolean
  sendings: number
  answer?: unknown
  /** Its answer was trimmed before its sender read it, as `keepBytes` permits. */
  isOvertaken?: boolean
}

/**
 * Sends messages to lists while processes and threads die, stand still, leave and join, appends fail, states are compacted, and
 * answers and inboxes are trimmed by their bytes. It checks:
 *
 * - no answer is taken back: a tag is where its answer has said, and every list that was shown begins the last one;
 * - no tag is there twice, and the events of one command are there together;
 * - no answer shows less than was known when its message was sent;
 * - a message with an id is done once, and all its answers are the same;
 * - a sender's messages to a key keep their order;
 * - when nothing fails any more, every message of a living process is answered, and the group's lag comes down to 0.
 */
export class JournalStory {
  readonly #world: World
  readonly #random: Random
  readonly #counts: TortureCounts
  readonly #trace: Trace | undefined
  readonly #processes: Process[]
  readonly #messages: Message[] = []
  /** By key: how long the list is known to be. */
  readonly #known = new Map<string, number>()
  readonly #open = new Map<Process, number>()
  readonly #broken: unknown[] = []
  #nowMs = 0

  constructor(world: World, random: Random, counts: TortureCounts, trace?: Trace) {
    this.#world = world
    this.#random = random
    this.#counts = counts
    this.#trace = trace
    this.#processes = Array.from({ length: world.processes }, () => this.#start())
  }

  async run(): Promise<void> {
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
    await this.#end()
  }

  #start(): Process {
    this.#counts.recoveries++
    return this.#world.start(below(this.#random, 2 ** 31))
  }

  #fault(index: number): void {
    const process = this.#processes[index]
    const choice = this.#random()
    let name = 'process died'
    if (choice < 0.3) {
      process.link.isDead = true
      this.#world.putOut(process.link)
      this.#processes[index] = this.#start()
    } else if (choice < 0.55 && this.#processes.length > 1) {
      // It goes on as if it still had its partitions, at once or later.
      name = 'taken for dead'
      process.link.isPaused = this.#random() < 0.7
      this.#world.putOut(process.link)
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
      this.#send(process, message)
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
      assert.deepEqual(answer, message.answer, `${tag} has had two answers`)
      if (answer === -1) return
      const seen = typeof answer === 'number' ? answer : (answer as string[]).length
      assert(message.sendings > 1 || seen >= known, `${method} ${tag} has seen ${seen} of ${known} tags`)
      this.#known.set(key, Math.max(this.#known.get(key) ?? 0, method === 'look' ? seen : seen + 1))
    }
    const onRefusal = (error: Error & { code?: string }): void => {
      this.#trace?.(`${method} ${tag} to '${key}': ${error.code} ${error.cause}`)
      this.#count(`refused: ${error.code}`)
      // The message may have been done, but never twice.
      message.isOvertaken = error.code === 'UNKNOWN_OUTCOME' && this.#world.hasOvertakenSender()
      if (message.isOvertaken) return
      assert(['ACTOR_FAILED', 'ALREADY_DONE'].includes(error.code!), error)
      assert(
        error.code !== 'ALREADY_DONE' || method === 'addLater' || this.#hasFailing(key),
        `${tag} has lost its answer`,
      )
      assert(
        id === undefined || error.code === 'ACTOR_FAILED' || message.answer === undefined,
        `${tag} has had an answer`,
      )
    }
    this.#open.set(process, (this.#open.get(process) ?? 0) + 1)
    void process
      .ask(key, id, method, tag)
      .then(
        (answer) => process.link.isDead || onAnswer(answer),
        (error) => process.link.isDead || onRefusal(error),
      )
      .catch((error) => this.#broken.push(error))
      .finally(() => this.#open.set(process, this.#open.get(process)! - 1))
  }

  /** A handler that throws takes those along that wait at that moment. */
  #hasFailing(key: string): boolean {
    return this.#messages.some((message) => message.key === key && message.method === 'fail')
  }

  async #rest(): Promise<void> {
    await this.#goOnWhile(
      () => this.#processes.some((process) => this.#open.get(process)),
      'messages are never answered',
    )
  }

  async #goOnWhile(holds: () => boolean, never: string): Promise<void> {
    for (let rounds = 0; holds(); rounds++) {
      assert(rounds < 300, never)
      do await this.#passTime(0)
      while (this.#stepSome())
      await this.#passTime(200)
    }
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
    await this.#rest()
    // Entities that could not wake have had their pause then.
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
      await this.#rest()
      for (const look of this.#messages.slice(-world.keys.length)) this.#send(process, look)
      await this.#rest()
    }
    // Asked once more, and alone, so that no other answer can push this one out.
    for (const look of this.#messages.slice(-world.keys.length).filter(({ isOvertaken }) => isOvertaken)) {
      this.#send(this.#processes[0], look)
      await this.#rest()
    }
    if (this.#broken.length > 0) throw this.#broken[0]
    await this.#goOnWhile(() => world.lag() !== 0, 'the lag stays')
    for (const { key, answer } of this.#messages.slice(-world.keys.length))
      this.#check(key, answer as string[] | undefined)
  }

  #check(key: string, tags: string[] | undefined): void {
    assert(tags !== undefined, `'${key}' does not answer`)
    assert.deepEqual(this.#world.events(key) ?? tags, tags, `the events of '${key}' are not its state`)
    assert.equal(new Set(tags).size, tags.length, `a tag is there twice: ${tags}`)
    const lastOf = new Map<Process, number>()
    for (const { method, tag, answer, by, isAnsweredAtOnce } of this.#messages.filter(
      (message) => message.key === key,
    )) {
      const place = tags.indexOf(tag)
      if (method === 'look') {
        if (answer !== undefined) assert.deepEqual(answer, tags.slice(0, (answer as string[]).length), `look ${tag}`)
        continue
      }
      if (method === 'fail' || answer !== undefined) assert.equal(place, answer ?? -1, `${method} ${tag} in ${tags}`)
      if (method === 'addTwo') assert.equal(tags.indexOf(`${tag}+`), place < 0 ? -1 : place + 1, `half of ${tag}`)
      if (!isAnsweredAtOnce || (method !== 'add' && method !== 'addTwo')) continue
      assert(place > (lastOf.get(by) ?? -1), `${tag} has overtaken an earlier message: ${tags}`)
      lastOf.set(by, place)
    }
  }
}
