import { invalidOption, isAbortSignal, shown, unknownOption } from '@walrus-log/core'

// What users give, looked at before anything is done with it. All throw `INVALID_ARGUMENT`, whose `field` names what it was;
// `what` is the call that it was given to.

const NAME_MAX = 200

export function checkFunction(what: string, field: string, value: unknown): void {
  if (typeof value !== 'function') throw invalidOption(field, 'a function', value, what)
}

export function checkObject(what: string, field: string, value: unknown): asserts value is object {
  if (typeof value !== 'object' || value === null) throw invalidOption(field, 'an object', value, what)
}

export function checkText(what: string, field: string, value: unknown): asserts value is string {
  if (typeof value !== 'string' || value === '') throw invalidOption(field, 'a non-empty string', value, what)
}

/** Of a bulkhead, or any other thing that has one. */
export function checkShortText(what: string, field: string, value: unknown): void {
  if (typeof value === 'string' && value !== '' && value.length <= NAME_MAX) return
  throw invalidOption(field, `a string of 1 to ${NAME_MAX} characters`, value, what)
}

/** A name that may stand in a path. */
export function checkActorName(what: string, name: unknown): asserts name is string {
  if (typeof name === 'string' && name !== '' && name.length <= NAME_MAX && !/[/$\p{Cc}]/u.test(name)) return
  throw invalidOption(
    'name',
    `a string of 1 to ${NAME_MAX} characters without '/', '$' and control characters`,
    name,
    what,
  )
}

export function checkBoolean(what: string, field: string, value: unknown): void {
  if (typeof value !== 'boolean') throw invalidOption(field, 'true or false', value, what)
}

/** Whole, or infinite. */
export function checkCount(what: string, field: string, value: unknown, min = 1): void {
  const isCount = value === Number.POSITIVE_INFINITY || Number.isSafeInteger(value)
  if (!isCount || (value as number) < min) throw invalidOption(field, `an integer of at least ${min}`, value, what)
}

/** Milliseconds from 0 on. */
export function checkMs(what: string, field: string, value: unknown): void {
  if (!(typeof value === 'number' && value >= 0)) throw invalidOption(field, 'a number of milliseconds', value, what)
}

/** A time to wait: to `max` milliseconds. */
export function checkDelay(what: string, field: string, value: unknown, max = Number.MAX_VALUE): void {
  const isDelay = typeof value === 'number' && value > 0 && value <= max
  if (!isDelay) throw invalidOption(field, 'a number of milliseconds above 0', value, what)
}

export function checkSignal(what: string, value: unknown): void {
  if (value !== undefined && !isAbortSignal(value)) throw invalidOption('signal', 'an AbortSignal', value, what)
}

export function checkChoice(what: string, field: string, value: unknown, choices: readonly unknown[]): void {
  if (!choices.includes(value)) throw invalidOption(field, `one of ${choices.map(shown).join(', ')}`, value, what)
}

/** That an object of options has no others. `within`: the option that it is itself, and a dot. */
export function checkNames(what: string, options: unknown, known: readonly string[], within = ''): void {
  checkObject(what, within.slice(0, -1) || 'options', options)
  // Inherited options count too, except names that an application has added to all objects. No array is made: this may be called for each message.
  for (const name in options) {
    if (known.includes(name) || (name in Object.prototype && !Object.hasOwn(options, name))) continue
    throw unknownOption(within + name, known, what)
  }
}
