import { checkOptionNames, invalidOption, isAbortSignal, shown } from '@walrus-log/core'

// Argument checks. All throw `INVALID_ARGUMENT` with the argument's name in `field`. `what` names the public call.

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

/** Checks a short name, such as that of a bulkhead. */
export function checkShortText(what: string, field: string, value: unknown): void {
  if (typeof value === 'string' && value !== '' && value.length <= NAME_MAX) return
  throw invalidOption(field, `a string of 1 to ${NAME_MAX} characters`, value, what)
}

/** Checks that a name is valid as a path segment. */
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

/** Accepts an integer of at least `min`, or `Infinity`. */
export function checkCount(what: string, field: string, value: unknown, min = 1): void {
  const isCount = value === Number.POSITIVE_INFINITY || Number.isSafeInteger(value)
  if (!isCount || (value as number) < min) throw invalidOption(field, `an integer of at least ${min}`, value, what)
}

/** Checks a duration in milliseconds, which may be zero. */
export function checkMs(what: string, field: string, value: unknown): void {
  if (!(typeof value === 'number' && value >= 0)) throw invalidOption(field, 'a number of milliseconds', value, what)
}

/** Accepts more than zero and at most `max` milliseconds. */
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

/** Rejects unknown options. For nested options, `within` is the outer option's name followed by a dot. */
export function checkNames(what: string, options: unknown, known: readonly string[], within = ''): void {
  checkOptionNames(options, known, what, within)
}
