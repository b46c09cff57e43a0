// Uses the async context to find the kit that the running code belongs to. Other code in the thread keeps the real clock.

import { AsyncLocalStorage } from 'node:async_hooks'
import { endTurn } from '../log/client/turn.js'
import { type DueClock, thisClock } from '../runtime/due-alarm.js'
import { simulation } from '../runtime/simulation.js'
import type { ModuleCopies } from '../runtime/threads/module-copies.js'
import { installVirtualTime, type VirtualThread } from './virtual-time.js'

export interface KitThread extends VirtualThread {
  /** The modules of the current process. */
  modules(): ModuleCopies
  /** See `simulation.onKill`. */
  onKill(release: () => void): void
  /** See `simulation.unlessStalled`. */
  stalled(): Promise<void>
  /** See `simulation.whileClockMoves`. */
  clockStopped(): Promise<void>
  /** See `simulation.nextChange`. */
  nextChange(): Promise<void>
}

const context = new AsyncLocalStorage<KitThread>()
const running = (): KitThread | undefined => context.getStore()
let kits = 0
let uninstall: () => void

/** Runs `test`, and everything that it starts, on the thread's clock. Globals are restored when the real thread's last kit ends. */
export async function onVirtualTime<Result>(thread: KitThread, test: () => Promise<Result>): Promise<Result> {
  if (kits++ === 0) uninstall = install()
  try {
    return await context.run(thread, test)
  } finally {
    if (--kits === 0) uninstall()
  }
}

/** Runs `call` in the thread's context. Use it for calls that may come from another context, such as a second kit's. */
export const inThread = <Result>(thread: KitThread, call: () => Result): Result => context.run(thread, call)

/** `index.cjs` sets this if the package was required from a test runner's VM context. The package itself then runs in the main context. */
const CALLER_REALM = Symbol.for('walrus-log.caller-realm')

/** Makes a realm's `new Date()` follow the running kit. Returns the function that undoes this. */
function replaceDate(realm: typeof globalThis): () => void {
  const realDate = realm.Date
  const virtualDate: DateConstructor = new Proxy(realDate, {
    apply: () => new virtualDate().toString(),
    construct(target, args, newTarget) {
      const thread = args.length === 0 ? running() : undefined
      return Reflect.construct(target, thread === undefined ? args : [thread.dateMs()], newTarget)
    },
  })
  realm.Date = virtualDate
  return () => {
    if (realm.Date === virtualDate) realm.Date = realDate
  }
}

/** The functions of `Temporal.Now` that take a time zone, each with its conversion. */
const ZONED_NOWS: Record<string, (now: Temporal.ZonedDateTime) => unknown> = {
  zonedDateTimeISO: (now) => now,
  plainDateTimeISO: (now) => now.toPlainDateTime(),
  plainDateISO: (now) => now.toPlainDate(),
  plainTimeISO: (now) => now.toPlainTime(),
}

/** Makes a realm's `Temporal.Now` follow the running kit. Returns the function that undoes this. */
function replaceTemporalNow({ Temporal: temporal }: typeof globalThis): () => void {
  // Node can be built without Temporal.
  if (temporal === undefined) return () => {}
  const { Now, Instant } = temporal
  const real = Object.getOwnPropertyDescriptors(Now)
  const { instant: realInstant } = Now
  const instant = (): Temporal.Instant => {
    const thread = running()
    return thread === undefined ? realInstant() : Instant.fromEpochMilliseconds(thread.dateMs())
  }
  Now.instant = instant
  for (const [name, convert] of Object.entries(ZONED_NOWS))
    Reflect.set(Now, name, (zone: Temporal.TimeZoneLike = Now.timeZoneId()) =>
      convert(instant().toZonedDateTimeISO(zone)),
    )
  return () => void Object.defineProperties(Now, real)
}

const UUID = 'xxxxxxxx-xxxx-4xxx-8xxx-xxxxxxxxxxxx'

function install(): () => void {
  const real = { simulation: { ...simulation }, after: thisClock.after }
  const caller = (Reflect.get(globalThis, CALLER_REALM) as WeakRef<typeof globalThis> | undefined)?.deref()
  const realms = caller === undefined ? [globalThis] : [globalThis, caller]
  const restoreTimers = installVirtualTime(running, realms)
  const restoreDates = [...realms.map(replaceDate), ...realms.map(replaceTemporalNow)]
  simulation.modules = () => running()?.modules()
  simulation.onKill = (release) => running()?.onKill(release)
  simulation.unlessStalled = (wait) => Promise.race([wait, running()?.stalled() ?? wait])
  simulation.whileClockMoves = (wait) => Promise.race([wait, running()?.clockStopped() ?? wait])
  simulation.nextChange = () => running()?.nextChange()
  simulation.isRunning = () => running() !== undefined
  simulation.uuid = () => running() && UUID.replace(/x/g, () => Math.floor(running()!.random() * 16).toString(16))
  simulation.bind = (call) => {
    const thread = running()
    return thread === undefined ? call : () => context.run(thread, call)
  }
  // On the virtual clock an overdue item needs no minimum delay, and no recheck is needed because the clock never jumps.
  thisClock.after = (ms, action) => running()?.after(ms, action) ?? real.after(ms, action)
  const recheckMs = (): DueClock['recheckMs'] => running() && Number.POSITIVE_INFINITY
  Object.defineProperty(thisClock, 'recheckMs', { get: recheckMs, configurable: true })
  return () => {
    Reflect.deleteProperty(thisClock, 'recheckMs')
    thisClock.after = real.after
    Object.assign(simulation, real.simulation)
    for (const restore of restoreDates.toReversed()) restore()
    restoreTimers()
    endTurn()
    // Turn off context tracking, because it slows down every promise in the thread.
    context.disable()
  }
}
