/** Who waits until what was decided so far is durable. Exactly one of the two is called, once. */
export interface Waiter<State> {
  /** `state` is that of the moment when it began to wait. Does not throw. */
  release(state: State): void
  fail(error: Error): void
}

/** A class for the reason that `PromiseAsker` gives. */
class Waiting<State> {
  readonly waiter: Waiter<State>
  readonly state: State
  next: Waiting<State> | undefined

  constructor(waiter: Waiter<State>, state: State) {
    this.waiter = waiter
    this.state = state
  }
}

/** Gives the state after an event. `ahead`: how many events of the same command are before it. */
export interface Applier<State, Event> {
  apply(state: State, event: Event, ahead: number): State
}

/** The events of one command, which are appended together or not at all. */
export class Commit<State, Event> {
  /** Undefined while it has only waiters. */
  events: Event[] | undefined
  /** Of its append: undefined while it is under way. */
  outcome: true | Error | undefined
  next: Commit<State, Event> | undefined
  first: Waiting<State> | undefined
  #last: Waiting<State> | undefined

  add(waiter: Waiter<State>, state: State): void {
    const waiting = new Waiting(waiter, state)
    if (this.#last === undefined) this.first = waiting
    else this.#last.next = waiting
    this.#last = waiting
  }

  fail(error: Error): void {
    for (let waiting = this.first; waiting !== undefined; waiting = waiting.next) waiting.waiter.fail(error)
  }
}

/**
 * The decisions of a journaled actor, and which of them are durable. Commands see `state`, which has the events of
 * all earlier commands, durable or not. An answer waits until the whole state that it may show is durable. Pure: the
 * owner appends, and appends may end in any order.
 *
 * It has linked lists, and keeps nothing of a command that is over: among thousands of entities, whatever stays until an
 * actor's next command is moved to the old generation of the heap.
 *
 * Invariants: `state` is the recovered state with the events of all released commits, of those from `#oldest` to `#newest`,
 * and of `#collected`; waiters are released in the order in which they came, each when the commits before it have `outcome
 * === true`; after a failed commit no later one is released, and nothing is taken any more.
 */
export class Commits<State, Event> {
  readonly #applier: Applier<State, Event>
  #state: State
  /** What `#state` goes back to where the current command throws. */
  #stateBefore: State | undefined
  #isCollecting = false
  /** Of the current command, once it has an event or a waiter. */
  #collected: Commit<State, Event> | undefined
  #oldest: Commit<State, Event> | undefined
  #newest: Commit<State, Event> | undefined
  #failure: Error | undefined

  constructor(state: State, applier: Applier<State, Event>) {
    this.#state = state
    this.#applier = applier
  }

  get state(): State {
    return this.#state
  }

  /** Why nothing is taken any more. */
  get failure(): Error | undefined {
    return this.#failure
  }

  get isCollecting(): boolean {
    return this.#isCollecting
  }

  /** Whether all that `state` holds is durable. */
  get isDurable(): boolean {
    return this.#failure === undefined && this.#oldest === undefined && this.#collected?.events === undefined
  }

  /** A command begins: what is added until `end` belongs to it. */
  begin(): void {
    this.#stateBefore = this.#state
    this.#isCollecting = true
  }

  /** Applies events to the state, and keeps their array. Throws what `apply` throws, and why nothing is taken; nothing is added then. */
  add(events: Event[]): void {
    if (this.#failure !== undefined) throw this.#failure
    if (events.length === 0) return
    const ahead = this.#collected?.events?.length ?? 0
    let state = this.#state
    for (let index = 0; index < events.length; index++) state = this.#applier.apply(state, events[index], ahead + index)
    this.#state = state
    this.#collected ??= new Commit()
    const commit = this.#collected
    if (commit.events === undefined) commit.events = events
    else for (const event of events) commit.events.push(event)
  }

  /** Released, at once where nothing has to be waited for, when all that was decided so far is durable. */
  wait(waiter: Waiter<State>): void {
    if (!this.#isCollecting) return this.#waitForAppends(waiter, this.#state)
    this.#collected ??= new Commit()
    this.#collected.add(waiter, this.#state)
  }

  #waitForAppends(waiter: Waiter<State>, state: State): void {
    if (this.#newest !== undefined) this.#newest.add(waiter, state)
    else if (this.#failure !== undefined) waiter.fail(this.#failure)
    else waiter.release(state)
  }

  /** The command is over. Returns what is to be appended, behind what was returned before; undefined: nothing. */
  end(): Commit<State, Event> | undefined {
    const commit = this.#endCollecting()
    if (commit?.events === undefined) {
      for (let waiting = commit?.first; waiting !== undefined; waiting = waiting.next)
        this.#waitForAppends(waiting.waiter, waiting.state)
      return undefined
    }
    if (this.#newest === undefined) this.#oldest = commit
    else this.#newest.next = commit
    this.#newest = commit
    return commit
  }

  /** The command has failed: nothing of it is left. */
  abort(error: Error): void {
    this.#state = this.#stateBefore as State
    this.#endCollecting()?.fail(error)
  }

  #endCollecting(): Commit<State, Event> | undefined {
    const commit = this.#collected
    this.#collected = undefined
    this.#stateBefore = undefined
    this.#isCollecting = false
    return commit
  }

  /**
   * An append has ended: by an error, or else what it appended is durable. Returns the error where it is the one by which
   * this has failed: the state may then hold what is not there.
   */
  settle(commit: Commit<State, Event>, error?: Error): Error | undefined {
    commit.outcome = error ?? true
    for (let oldest = this.#oldest; oldest?.outcome !== undefined; oldest = this.#oldest) {
      if (oldest.outcome !== true) return this.fail(oldest.outcome)
      this.#oldest = oldest.next
      if (oldest.next === undefined) this.#newest = undefined
      oldest.next = undefined
      for (let waiting = oldest.first; waiting !== undefined; waiting = waiting.next)
        waiting.waiter.release(waiting.state)
    }
    return undefined
  }

  /** Nothing is released any more. Returns the error. */
  fail(error: Error): Error {
    const oldest = this.#oldest
    this.#failure = error
    this.#oldest = undefined
    this.#newest = undefined
    for (let commit = oldest; commit !== undefined; commit = commit.next) commit.fail(error)
    return error
  }
}
