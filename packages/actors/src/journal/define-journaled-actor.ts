import { invalidOption } from '@walrus-log/core'
import { checkBoolean, checkCount, checkFunction, checkNames } from '../system/kernel/checks.js'
import { type ActorOptions, defineActor, isActorDefinition } from '../system/kernel/define-actor.js'
import type { ActorDefinition } from '../system/kernel/definition.js'
import { setUpJournaled } from './incarnation.js'
import { checkInitial } from './initial-state.js'
import type { AnyOptions, JournaledOptions } from './journaled-options.js'
import { OwnJournal } from './own-journal.js'

/**
 * Defines an event-sourced actor, whose state is stored in the log. Its commands persist events. Its state is the latest snapshot plus all
 * later events, so it survives a crash. Commands do not wait for the disk, but a command is answered only when its own events and all
 * earlier ones are durable. If an append fails, the actor restarts from the state in the log. Requires `loop: 'evented'`. Throws
 * `INVALID_ARGUMENT` for an invalid option.
 *
 * @example
 * ```js
 * export default defineJournaledActor({
 *   initial: 0,
 *   apply: (balance, event) => balance + event.cents,
 *   commands: (context, { persist, state }) => ({
 *     deposit: (cents) => persist({ cents }, (balance) => balance),
 *     balance: () => state(),
 *   }),
 * })
 * ```
 */
export function defineJournaledActor<P extends object, State, Event, Args = undefined>(
  options: JournaledOptions<P, State, Event, Args> & Pick<ActorOptions, 'children'>,
): ActorDefinition<P, Args> {
  check(options)
  const journaled = options as AnyOptions
  const setUp = setUpJournaled(journaled, (context) => new OwnJournal(journaled, context))
  const { reentrant = true, children } = options
  const definition = defineActor<P, Args>(setUp as never, { reentrant, children })
  return Object.freeze({ ...definition, journaled })
}

/** The options given to `defineJournaledActor`. Undefined for any other value. */
export function journaledOptionsOf(definition: unknown): AnyOptions | undefined {
  return isActorDefinition(definition) ? (definition as { journaled?: AnyOptions }).journaled : undefined
}

const OPTIONS: readonly (keyof AnyOptions | 'children')[] = [
  'initial',
  'apply',
  'commands',
  'journal',
  'snapshotEvery',
  'snapshot',
  'restore',
  'keepEvents',
  'version',
  'migrate',
  'reentrant',
  'children',
]

function check(options: unknown): void {
  const what = 'defineJournaledActor'
  checkNames(what, options, OPTIONS)
  const given = options as Record<string, unknown>
  for (const name of ['apply', 'commands']) checkFunction(what, name, given[name])
  for (const name of ['journal', 'snapshot', 'restore']) {
    if (given[name] !== undefined) checkFunction(what, name, given[name])
  }
  const { snapshotEvery, keepEvents } = given
  if (snapshotEvery !== undefined) checkCount(what, 'snapshotEvery', snapshotEvery)
  if (keepEvents !== undefined && typeof keepEvents !== 'boolean') checkCount(what, 'keepEvents', keepEvents, 0)
  if (given['reentrant'] !== undefined) checkBoolean(what, 'reentrant', given['reentrant'])
  checkInitial(options as AnyOptions)
  checkVersion(what, given['version'] ?? 1, given['migrate'])
}

/** Rejects a missing migration early, before the new code can take over a journal from the old code. */
function checkVersion(what: string, version: unknown, migrate: unknown): void {
  if (!Number.isSafeInteger(version) || (version as number) < 1)
    throw invalidOption('version', 'an integer of at least 1', version, what)
  if (version === 1 && migrate === undefined) return
  for (const name of ['state', 'event']) {
    const given = (migrate as Record<string, unknown> | null | undefined)?.[name]
    if (typeof given === 'function') continue
    const wanted = `a function (stored, from) that converts each older ${name}, or returns it if its form has not changed`
    throw invalidOption(`migrate.${name}`, wanted, given, what)
  }
}
