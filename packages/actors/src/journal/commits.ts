/** Waits until all earlier decisions are durable. Exactly one of the two methods is called, once. */
export interface Waiter<State> {
  /** `state` is the state at the time when this waiter began to wait. Must not throw. */
  release(state: State): void
  fail(error: Error): void
}

/** A class instead of an object literal; see `PromiseReplyTarget` for the reason. */
class Waiting<State> {
  readonly waiter: Waiter<State>
  readonly state: State
  next: Waiting<State> | undefined

  constructor(waiter: Waiter<State>, state: State) {
    this.waiter = waiter
    this.state = state
  }
}

/** Computes the state after an event. `ahead` is the number of earlier events in the same command. */
export interface EventApplier<State, Event> {
  apply(state: State, event: Event, ahead: number): State
}

/** The events of one command, which are appended atomically. */
export class JournalCommit<State, Event> {
  /** Undefined while the commit has waiters but no events. */
  events: Event[] | undefined
  /** The state without these events and all later ones. */
  stateBefore: State | undefined
  /** The outcome of its append. Undefined while the append is in flight. */
  outcome: true | Error | undefined
  next: JournalCommit<State, Event> | undefined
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
 * Tracks the decisions of a journaled actor, and which of them are durable. Commands see `state`, which includes the events of all earlier
 * commands, durable or not. An answer waits until all state that it could reveal is durable. Pure: the owner does the appends, which may
 * complete in any order.
 *
 * It uses linked lists and retains nothing of a finished command. With thousands of entities, anything that survives until an actor's
 * next command is promoted to the heap's old generation.
 *
 * Invariants: `state` is the recovered state plus the events of all released commits, of those from `#oldest` to `#newest`, and of
 * `#collected`; waiters are released in arrival order, each once all earlier commits have `outcome === true`; after a failed commit,
 * no later one is released, no more events are accepted, and `state` has only the events of the released commits.
 */
export class Commits<State, Event> {
  readonly #applier: EventApplier<State, Event>
  #state: State
  /** The state to roll back to if the current command throws. */
  #stateBefore: State | undefined
  #isCollecting = false
  /** The current command's commit, once it has an event or a waiter. */
  #collected: JournalCommit<State, Event> | undefined
  #oldest: JournalCommit<State, Event> | undefined
  #newest: JournalCommit<State, Event> | undefined
  #failure: Error | undefined

  constructor(state: State, applier: EventApplier<State, Event>) {
    this.#state = state
    this.#applier = applier
  }

  get state(): State {
    return this.#state
  }

  /** Set once no more events are accepted. */
  get failure(): Error | undefined {
    return this.#failure
  }

  get isCollecting(): boolean {
    return this.#isCollecting
  }

  /** Whether all events in `state` are durable. */
  get isDurable(): boolean {
    return this.#failure === undefined && this.#oldest === undefined && this.#collected?.events === undefined
  }

  /** Begins a command. Everything that is added until `end` belongs to it. */
  begin(): void {
    this.#stateBefore = this.#state
    this.#isCollecting = true
  }

  /** Applies events to the state, and takes ownership of the array. Throws `failure` or the error of `apply`, and then adds nothing. */
  add(events: Event[]): void {
    if (this.#failure !== undefined) throw this.#failure
    if (events.length === 0) return
    const ahead = this.#collected?.events?.length ?? 0
    let state = this.#state
    for (let index = 0; index < events.length; index++) state = this.#applier.apply(state, events[index], ahead + index)
    this.#state = state
    this.#collected ??= new JournalCommit()
    const commit = this.#collected
    if (commit.events === undefined) commit.events = events
    else for (const event of events) commit.events.push(event)
  }

  /** Releases the waiter once all earlier decisions are durable, which may be immediately. */
  wait(waiter: Waiter<State>): void {
    if (!this.#isCollecting) return this.#waitForAppends(waiter, this.#state)
    this.#collected ??= new JournalCommit()
    this.#collected.add(waiter, this.#state)
  }

  #waitForAppends(waiter: Waiter<State>, state: State): void {
    if (this.#newest !== undefined) this.#newest.add(waiter, state)
    else if (this.#failure !== undefined) waiter.fail(this.#failure)
    else waiter.release(state)
  }

  /** Ends the command. Returns the commit to append after the earlier ones, or undefined if there are no events. */
  end(): JournalCommit<State, Event> | undefined {
    const stateBefore = this.#stateBefore
    const commit = this.#endCollecting()
    if (commit?.events === undefined) {
      for (let waiting = commit?.first; waiting !== undefined; waiting = waiting.next)
        this.#waitForAppends(waiting.waiter, waiting.state)
      return undefined
    }
    commit.stateBefore = stateBefore
    if (this.#newest === undefined) this.#oldest = commit
    else this.#newest.next = commit
    this.#newest = commit
    return commit
  }

  /** Adds a commit without events, for which all later waiters wait. Call it between commands. */
  addBarrier(): JournalCommit<State, Event> | undefined {
    if (this.#failure !== undefined) return undefined
    this.begin()
    this.#collected = new JournalCommit()
    this.#collected.events = []
    return this.end()
  }

  /** Rolls back a failed command. */
  abort(error: Error): void {
    this.#state = this.#stateBefore as State
    this.#endCollecting()?.fail(error)
  }

  #endCollecting(): JournalCommit<State, Event> | undefined {
    const commit = this.#collected
    this.#collected = undefined
    this.#stateBefore = undefined
    this.#isCollecting = false
    return commit
  }

  /** Records the outcome of an append. Returns the error only for the first failure. */
  settle(commit: JournalCommit<State, Event>, error?: Error): Error | undefined {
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

  /** Takes back the events that are not known to be durable, fails all waiters, and releases nothing from now on. Returns the error. */
  fail(error: Error): Error {
    const oldest = this.#oldest
    if (oldest !== undefined) {
      this.#state = oldest.stateBefore as State
      if (this.#isCollecting) this.#stateBefore = this.#state
    }
    this.#failure = error
    this.#oldest = undefined
    this.#newest = undefined
    for (let commit = oldest; commit !== undefined; commit = commit.next) commit.fail(error)
    return error
  }
}
