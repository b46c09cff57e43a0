import type { ResourceLimits } from 'node:worker_threads'
import { WalrusError } from '@walrus-log/core'
import { type StartedThread, startThread } from '../../runtime/threads/start-thread.js'
import type { ThreadCode } from '../../runtime/threads/thread-flags.js'
import { takeWarnings } from '../../runtime/threads/thread-warnings.js'
import { clearTimeout, setTimeout } from '../../runtime/timers.js'
import type { End } from '../kernel/definition.js'
import type { ActorMemory } from '../transport/actor-memory.js'
import type { LaneTransport } from '../transport/lane-transport.js'
import {
  HEADER_STATE_AT,
  HEADER_THREADS_AT,
  LOOP_BLOCKING,
  LOOP_EVENTED,
  SYSTEM_CLOSED,
  THREAD_DONE,
  THREAD_ENDED,
  THREAD_LOOP_AT,
  THREAD_STATE_AT,
  threadAt,
} from '../transport/layout.js'
import type { PlaceOptions, SystemMessage } from '../transport/system-messages.js'
import type { ActorThreadData } from './actor-thread.js'
import { SharedThreads } from './shared-threads.js'
import type { ThreadEvent, ThreadPlace } from './thread-events.js'
import { enter, freeThreadNumber, takeThreadNumber } from './thread-numbers.js'
import type { Threads } from './thread-services.js'
import { BLOCKED_MS_DEFAULT, ThreadWatch } from './thread-watch.js'

export interface ThreadHostOptions {
  /** A built module that calls `runActorThread`. */
  entry: URL
  /** What every thread of the system gets, beside its own place in it: structured-cloneable. */
  data?: unknown
  /** Default: `actors`. */
  code?: ThreadCode | undefined
  /** Bounds of a pinned thread's heap, as Node's workers have them; buffers do not count. */
  resourceLimits?: ResourceLimits
  /** Shared threads of each loop at most, bulkheads apart: one fewer than the cores by default, at least one. */
  sharedThreadsMax?: number
  /** A thread that has not come to a turn for so long is reported, in milliseconds: 5,000. */
  blockedMs?: number
  /** What thread 0's own kernel is told through its transport, for other listeners. */
  onEvent?: (event: ThreadEvent) => void
}

/** A thread with very many live actors spends most of its time collecting a small young generation over and over. */
const SHARED_LIMITS: ResourceLimits = { maxYoungGenerationSizeMb: 64 }

/** A number that is in use. */
interface Entry {
  readonly thread: number
  readonly options: PlaceOptions
  life: number
  /** It runs, or starts. */
  isUp: boolean
  /** Undefined: it has none yet, or the thread was attached. */
  worker: StartedThread | undefined
  isKilled: boolean
  /** What lived in it has ended: how the thread ends is nothing that happens to an actor. */
  isEmpty: boolean
  /** It is no longer needed: when it has ended, its number is free. */
  isReleased: boolean
  ready: Promise<number>
  onReady: (thread: number) => void
  /** Threads that are still to say that they use its lanes no more. */
  forgetting: Set<number> | undefined
}

/**
 * Thread 0's part: it starts, watches, replaces and ends the other threads, since a thread ends with the one that made it.
 *
 * An ended thread's number stays its own until every other thread has said that it uses the lanes of that number no more;
 * a successor in its place does not wait for that, for it goes on with the same lanes.
 */
export class ThreadHost implements Threads {
  readonly #memory: ActorMemory
  readonly #transport: LaneTransport
  readonly #options: ThreadHostOptions
  readonly #entries = new Map<number, Entry>()
  readonly #shared: SharedThreads
  #isClosing = false
  readonly #watch: ThreadWatch

  constructor(memory: ActorMemory, transport: LaneTransport, options: ThreadHostOptions) {
    this.#memory = memory
    this.#transport = transport
    this.#options = options
    this.#shared = new SharedThreads(options.sharedThreadsMax)
    transport.onSystemMessage = (from, message) => this.#receive(from, message)
    Object.assign(transport.methods, {
      place: (placed: PlaceOptions) => this.place(placed),
      replace: (thread: number) => this.replace(thread),
    })
    const ms = options.blockedMs ?? BLOCKED_MS_DEFAULT
    this.#watch = new ThreadWatch(
      memory,
      ms,
      () => this.list().map(({ thread }) => thread),
      (thread, isBlocked) => {
        const { name } = this.#entries.get(thread)!.options
        this.#tell(
          isBlocked ? { type: 'thread-blocked', thread, name, ms } : { type: 'thread-unblocked', thread, name },
        )
      },
    )
    transport.onSending = () => this.#watch.start()
  }

  /** Numbers of the threads that run or start, without 0. */
  get threads(): number[] {
    return [...this.#entries.values()].filter(({ isUp }) => isUp).map(({ thread }) => thread)
  }

  /** A thread for a new actor. Rejects with `SPAWN_FAILED` where it does not start. */
  async place(options: PlaceOptions): Promise<number> {
    if (this.#isClosing) throw closed()
    if (options.placement === 'pinned') {
      const { thread, ready } = this.#start(options)
      // No thread learns of the number of one that does not start.
      ready.catch(() => this.release(thread, false))
      return ready
    }
    const thread = this.#shared.choose(options, (shared) => this.#start(shared).thread)
    const entry = this.#entries.get(thread)!
    return entry.isUp ? entry.ready : this.#restart(entry)
  }

  /** `isNow`: it is ended whatever it does, unless others may live in it. */
  release(thread: number, isNow: boolean): void {
    const entry = this.#entries.get(thread)
    if (entry === undefined) return
    if (entry.options.placement === 'shared') {
      if (isNow) this.#tell({ type: 'thread-not-ended', thread, name: entry.options.name })
      return
    }
    entry.isReleased = true
    if (!isNow) entry.isEmpty = true
    if (!entry.isUp) return this.#forget(entry)
    if (isNow) this.kill(thread)
    else this.#send(thread, ['stop'])
  }

  /** Ends a thread that was started here, whatever it does, with all that lives in it. It may be replaced after that. */
  kill(thread: number): void {
    const entry = this.#entries.get(thread)
    if (entry?.worker === undefined || !entry.isUp) return
    entry.isKilled = true
    void entry.worker.terminate()
  }

  /** Starts a thread in the place of one that has ended. */
  async replace(thread: number): Promise<void> {
    if (this.#isClosing) throw closed()
    const entry = this.#entries.get(thread)
    if (entry === undefined || entry.isReleased) throw new WalrusError('SPAWN_FAILED', `thread ${thread} was released`)
    if (entry.isUp) await entry.ready
    else await this.#restart(entry)
  }

  /** Ends all threads. Resolves to the names of those that did not end by themselves in time, and were ended. */
  async close(deadlineMs: number): Promise<string[]> {
    this.#isClosing = true
    const late: string[] = []
    const ends: Promise<unknown>[] = []
    for (const entry of this.#entries.values()) {
      const { worker } = entry
      if (worker === undefined || !entry.isUp) continue
      worker.ref()
      entry.isReleased = true
      this.#send(entry.thread, ['stop'])
      const timer = setTimeout(() => {
        late.push(entry.options.name)
        this.kill(entry.thread)
      }, deadlineMs)
      ends.push(worker.ended.finally(() => clearTimeout(timer)))
    }
    this.#transport.endTurn()
    await Promise.all(ends)
    this.#transport.onSending = undefined
    this.#watch.close()
    Atomics.store(this.#memory.words, HEADER_STATE_AT, SYSTEM_CLOSED)
    for (const { thread } of this.#entries.values()) this.#memory.ring(thread)
    return late
  }

  #start(options: PlaceOptions): Entry {
    const thread = takeThreadNumber(this.#memory)
    if (thread < 0) {
      throw new WalrusError('SPAWN_FAILED', 'the system has reached its limit on threads; place actors on shared ones')
    }
    const entry: Entry = {
      thread,
      options,
      life: 0,
      isUp: true,
      worker: undefined,
      isKilled: false,
      isEmpty: false,
      isReleased: false,
      ready: Promise.resolve(thread),
      onReady: () => {},
      forgetting: undefined,
    }
    this.#entries.set(thread, entry)
    this.#run(entry)
    return entry
  }

  #restart(entry: Entry): Promise<number> {
    enter(this.#memory, entry.thread)
    this.#run(entry)
    return entry.ready
  }

  #run(entry: Entry): void {
    const { thread, options } = entry
    const { words, buffers } = this.#memory
    const at = threadAt(thread)
    entry.life = this.#memory.lifeOf(thread)
    entry.isKilled = false
    words[at + THREAD_LOOP_AT] = options.loop === 'blocking' ? LOOP_BLOCKING : LOOP_EVENTED
    const worker = startThread(this.#options.entry, {
      name: `walrus-actor-${options.name}`,
      data: { buffers, thread, data: this.#options.data } satisfies ActorThreadData,
      code: this.#options.code ?? 'actors',
      resourceLimits: options.placement === 'pinned' ? this.#options.resourceLimits : SHARED_LIMITS,
    })
    entry.worker = worker
    entry.isUp = true
    const warnOfEnd = takeWarnings(worker)
    // A caller waits for it to start.
    worker.ref()
    entry.ready = new Promise<number>((resolve, reject) => {
      entry.onReady = resolve
      void worker.ended.then(({ error }) => {
        const reason = `the thread of ${options.name} ended before it took messages; see the cause`
        reject(new WalrusError('SPAWN_FAILED', reason, { cause: error }))
      })
    }).finally(() => worker.unref())
    entry.ready.catch(() => {})
    void worker.ended.then((seen) => {
      const end = this.#ended(entry, seen)
      warnOfEnd(end)
      this.#onEnd(entry, end)
    })
  }

  /** Why it ended: what is known here, else what is seen from outside. */
  #ended(entry: Entry, seen: End): End {
    if (Atomics.load(this.#memory.words, threadAt(entry.thread) + THREAD_STATE_AT) === THREAD_DONE) {
      return { reason: 'stopped' }
    }
    return entry.isKilled ? { reason: 'killed' } : seen
  }

  #onEnd(entry: Entry, end: End): void {
    const { thread, life } = entry
    Atomics.store(this.#memory.words, threadAt(thread) + THREAD_STATE_AT, THREAD_ENDED)
    entry.isUp = false
    const actorsEnd: End = entry.isEmpty ? { reason: 'stopped' } : end
    const { reason, error } = actorsEnd
    for (const other of this.#running(thread)) this.#send(other, ['ended', thread, life, reason, error])
    // Senders that are blocked look at the state.
    for (const other of this.#running(thread)) this.#memory.ring(other)
    this.#transport.threadEnded(thread, life, actorsEnd)
    // One that was to forget another's lanes has none any more.
    for (const other of this.#entries.values()) this.#forgotten(other, thread)
    this.#tell({ type: 'thread-ended', thread, name: entry.options.name, end })
    if (entry.isReleased) this.#forget(entry)
    this.#transport.endTurn()
  }

  /** The other threads, those among them that have just attached and are not known here yet. */
  #running(but: number): number[] {
    const running: number[] = []
    for (let thread = 1; thread < this.#memory.words[HEADER_THREADS_AT]; thread++) {
      if (thread !== but && this.#memory.isThere(thread)) running.push(thread)
    }
    return running
  }

  /** Has everybody let go of a number's lanes, and frees it then. */
  #forget(entry: Entry): void {
    if (entry.forgetting !== undefined) return
    entry.forgetting = new Set(this.#running(entry.thread))
    for (const other of entry.forgetting) this.#send(other, ['forget', entry.thread])
    this.#transport.forgetThread(entry.thread)
    this.#forgotten(entry, -1)
  }

  #forgotten(entry: Entry, by: number): void {
    if (entry.forgetting === undefined) return
    entry.forgetting.delete(by)
    if (entry.forgetting.size > 0) return
    this.#entries.delete(entry.thread)
    freeThreadNumber(this.#memory, entry.thread)
  }

  #receive(from: number, message: SystemMessage): void {
    switch (message[0]) {
      case 'ready': {
        const entry = this.#entries.get(from)
        if (entry === undefined || entry.life !== message[1]) return
        this.#watch.start()
        this.#tell({ type: 'thread-started', thread: from, name: entry.options.name })
        return entry.onReady(from)
      }
      case 'attached':
        return this.#attach(from, message[1])
      case 'detached':
        return this.detached(from, message[1])
      case 'release':
        return this.release(message[1], message[2])
      case 'forgotten': {
        const entry = this.#entries.get(message[1])
        if (entry !== undefined) this.#forgotten(entry, from)
      }
    }
  }

  /** A thread of the user's own takes part no more, or has ended: the first thread to notice says so. */
  detached(thread: number, life: number): void {
    const entry = this.#entries.get(thread)
    if (entry?.isUp && entry.life === life) this.#onEnd(entry, this.#ended(entry, { reason: 'exited' }))
  }

  /** The threads beside the opener's that take messages. */
  list(): ThreadPlace[] {
    return [...this.#entries.values()]
      .filter(({ isUp }) => isUp)
      .map(({ thread, options, worker }) => ({
        thread,
        name: options.name,
        kind: worker === undefined ? 'attached' : options.placement,
        loop: options.loop,
      }))
  }

  /** A thread of the user's own has taken a number. */
  #attach(thread: number, life: number): void {
    this.#entries.set(thread, {
      thread,
      options: { placement: 'pinned', loop: 'evented', name: `attached ${thread}` },
      life,
      isUp: true,
      worker: undefined,
      isKilled: false,
      isEmpty: false,
      isReleased: true,
      ready: Promise.resolve(thread),
      onReady: () => {},
      forgetting: undefined,
    })
    this.#tell({ type: 'thread-started', thread, name: `attached ${thread}` })
  }

  #send(thread: number, message: SystemMessage): void {
    this.#transport.sendSystem(thread, message)
  }

  #tell(event: ThreadEvent): void {
    this.#options.onEvent?.(event)
  }
}

function closed(): WalrusError {
  return new WalrusError('CLOSED', 'the actor system is being closed; start another one')
}
