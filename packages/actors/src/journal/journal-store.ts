// The interface between an incarnation and its journal. It has two implementations: `OwnJournal`, which is one actor's own topic, and
// `Entity`, which is one key's part of the topics of its entity type.

export interface JournalStore {
  readonly isEntity: boolean
  /** Undefined until `useReminders` is called. */
  readonly reminders?: ReminderStore | undefined
  /** Implemented only by entities. */
  useReminders?(): ReminderStore
  /** Returns the state after all durable events. Called once per incarnation, before any other method. */
  recover(): Recovery | Promise<Recovery>
  /** Calls the user's `apply`, and adds the event's location to errors. `ahead` counts the earlier events that are not appended yet. */
  apply(state: unknown, event: unknown, ahead: number): unknown
  /** Called when a handler is about to run. Returns its message, if it is deduplicated or may change reminders. */
  currentCause(): EventCause | undefined
  /** Called before a handler, timer or hook runs. The result becomes the `command` of its trace. */
  beginCommand?(): object | undefined
  /** Whether another actor may have written to the journal. An append of no events then finds out, and fails with `PRODUCER_FENCED` if so. */
  mayBeReplaced?(): boolean
  /** Appends the events atomically, after all earlier ones. If an append fails, no later append of this incarnation is stored. */
  append(decision: CommandEvents): void
  /** Called when a handler has thrown and the actor is about to fail. */
  onRefused(): void
  /** Waits for appends in flight. Never rejects. */
  close(): Promise<void> | undefined
}

export interface Recovery {
  readonly state: unknown
}

/** The events of one command. */
export interface CommandEvents {
  readonly events: readonly unknown[]
  /** The state after the events. */
  readonly state: unknown
  readonly cause: EventCause | undefined
  /** Whether the events were persisted before the handler's first `await`. */
  readonly isAtOnce: boolean
  /** Called once, and never synchronously from `append`. Without an error, the events are durable. */
  settle(error: Error | undefined): void
}

/** A message that may be redelivered but must be handled only once. Its events therefore record which message caused them. */
export interface EventCause {
  readonly store: JournalStore
  /** Whether the message has been answered or refused. Events that are persisted after that do not belong to it. */
  readonly isOver: boolean
  /** Whether it was refused because its actor is restarting or stopping. Its handler may still be running. */
  readonly isAbandoned: boolean
  /** Set if its events, or later ones, are already stored. */
  readonly unanswered: PendingCommand | undefined
  /** Called when its handler has succeeded. The answer may still wait for the disk. */
  onReturned?(): void
}

/** A command whose answer was lost in a crash, after its own events or later ones were stored. */
export interface PendingCommand {
  /** The state that its handler saw. */
  readonly before: unknown
  hasEvents(events: readonly unknown[]): boolean
  /** Whether rerunning the handler has recovered the command's answer. The incarnation sets it. */
  isFound: boolean
  /** Set if only later events were stored. `hasChanged` says whether they set or cancelled this reminder. */
  readonly overtaken?: { hasChanged(name: string): boolean }
}

export interface ReminderTime {
  readonly atMs: number
  /** 0 if the reminder has no period. */
  readonly everyMs: number
  readonly calendar?: ReminderCalendar | undefined
}

/** The times of a reminder that has `cron`, or `everyMs` with `missed: 'each'`. The keys are stored. */
export interface ReminderCalendar {
  readonly cron: string | null
  readonly timeZone: string
  readonly missed: 'one' | 'each'
  /** The option `at`. */
  readonly atMs: number | null
  /** The first occurrence. */
  readonly startMs: number
  /** When `runReminder` asked for an extra run, until that run has succeeded. */
  readonly extraMs?: number
}

/** The reminder whose handler is running. */
export interface CurrentReminder {
  /** The name that was passed to `remind`. */
  name: string
  /** Its nominal time, in milliseconds since 1970. Delays and retries do not change it. Missed calls that run as one have the first time. */
  dueAt: number
  /** The latest nominal time that this call stands for, in milliseconds since 1970. It equals `dueAt`, unless missed calls run as one. */
  latestDueAt: number
  /** Whether `runReminder` has added this run to the reminder's calendar. Then `dueAt` is the time of that request. */
  isExtra: boolean
}

/** The reminder operations of a journal. `cause` is the message on whose behalf the current code is running. */
export interface ReminderStore {
  /** Sets a reminder. The change is buffered until the command next persists events, or until it ends. */
  set(cause: EventCause | undefined, name: string, time: ReminderTime, method: string, args: unknown[]): void
  cancel(cause: EventCause | undefined, name: string): void
  /** Stores the buffered changes that were not stored with an event. Called when a command returns, unless it returns its own promise. */
  commit(cause: EventCause | undefined): void
  /** Discards the buffered changes, or those to the reminders that `isDropped` selects. */
  abort(cause: EventCause | undefined, isDropped?: (name: string) => boolean): void
  /** Whether the message is a reminder that was cancelled or replaced while it waited in the mailbox. */
  isObsolete(cause: EventCause | undefined): boolean
  /** Undefined if the message is not a reminder. */
  current(cause: EventCause | undefined): CurrentReminder | undefined
}
