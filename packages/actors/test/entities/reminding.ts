import {
  defineJournaledActor,
  type EntitiesOptions,
  type ReminderOptions,
  type SubscribedRecord,
  type Walrus,
} from '#actors/index.js'

export interface Diary {
  /** Also persists the event `set NAME`. */
  set(name: string, options: ReminderOptions, note?: string): void
  setQuietly(name: string, options: ReminderOptions, note?: string): void
  /** Calls `remind`, and then waits before it persists or fails. */
  setSlowly(name: string, options: ReminderOptions, fails: boolean): void
  setAndFail(name: string): void
  setMany(count: number): void
  setMissing(name: string): void
  cancel(name: string): void
  write(note: string): number
  writeSlowly(note: string): void
  ring(note: string): void
  notes(): string[]
  onRecords(records: SubscribedRecord<string>[]): void
}

interface DiaryOptions {
  wait?: () => Promise<void>
  reentrant?: boolean
  /** The period of a reminder that `onStart` sets. */
  tickMs?: number
  /** If this hook returns a promise, the handler returns that promise and persists no event. */
  onRing?: (note: string) => Promise<void> | undefined
}

/** An entity that stores notes. It runs in the test's thread, so that the test can observe it and inject failures. */
export function diaryOf({ wait = async () => {}, reentrant, tickMs, onRing }: DiaryOptions = {}) {
  const seen = { starts: 0, rings: [] as { note: string; atMs: number }[], isBroken: false, isUnreadable: false }
  const definition = defineJournaledActor<Diary, string[], string>({
    initial: [],
    apply: (notes, note) => [...notes, note],
    reentrant,
    restore(notes) {
      if (seen.isUnreadable) throw new Error('unreadable')
      return notes as string[]
    },
    commands: (_context, { state, persist, remind, cancelReminder }) => ({
      onStart() {
        seen.starts++
        if (tickMs !== undefined) remind('tick', { everyMs: tickMs }).ring('tick')
      },
      set(name, options, note = name) {
        remind(name, options).ring(note)
        return persist(`set ${name}`)
      },
      setQuietly: (name, options, note = name) => remind(name, options).ring(note),
      async setSlowly(name, options, fails) {
        remind(name, options).ring(name)
        await wait()
        if (fails) throw new Error('told to fail')
        await persist(`set ${name}`)
      },
      setAndFail(name) {
        remind(name, { afterMs: 1 }).ring(name)
        throw new Error('told to fail')
      },
      setMany(count) {
        for (let index = 0; index < count; index++) remind(`r${index}`, { afterMs: 1_000 }).ring('many')
      },
      setMissing: (name) => (remind(name, { afterMs: 1 }) as unknown as { gone(): void }).gone(),
      cancel: (name) => cancelReminder(name),
      write: (note) => persist(note, (notes) => notes.length),
      async writeSlowly(note) {
        await wait()
        await persist(note)
      },
      ring(note) {
        seen.rings.push({ note, atMs: Date.now() })
        if (seen.isBroken) throw new Error('broken')
        return onRing?.(note) ?? persist(note)
      },
      notes: state,
      onRecords: ([{ value }]) => persist(value),
    }),
  })
  const open = (walrus: Walrus, options: Partial<EntitiesOptions<undefined>> = {}) =>
    walrus.entities(definition, { topic: 'diaries', partitions: 1, ...options })
  return { seen, definition, open, rung: () => seen.rings.map(({ note }) => note) }
}
