import { isAbortSignal, shown, WalrusError } from '@walrus-log/core'

// What users give, looked at before anything is done with it. All throw `INVALID_ARGUMENT`, whose `field` names what it was;
// `what` is the call that it was given to.

const NAME_MAX = 200

export function checkFunction(what: string, field: string, value: unknown): void {
  if (typeof value !== 'function') throw invalid(what, field, value, 'a function')
}

export function checkObject(what: string, field: string, value: unknown): asserts value is object {
  if (typeof value !== 'object' || value === null) throw invalid(what, field, value, 'an object')
}

export function checkText(what: string, field: string, value: unknown): asserts value is string {
  if (typeof value !== 'string' || value === '') throw invalid(what, field, value, 'text')
}

/** Of a bulkhead, or any other thing that has one. */
export function checkShortText(what: string, field: string, value: unknown): void {
  if (typeof value === 'string' && value !== '' && value.length <= NAME_MAX) return
  throw invalid(what, field, value, `text of 1 to ${NAME_MAX} characters`)
}

/** A name that may stand in a path. */
export function checkActorName(what: string, name: unknown): asserts name is string {
  if (typeof name === 'string' && name !== '' && name.length <= NAME_MAX && !/[/$\p{Cc}]/u.test(name)) return
  throw invalid(what, 'name', name, `text of 1 to ${NAME_MAX} characters without '/', '$' and control characters`)
}

export function checkBoolean(what: string, field: string, value: unknown): void {
  if (typeof value !== 'boolean') throw invalid(what, field, value, 'true or false')
}

/** Whole, or infinite. */
export function checkCount(what: string, field: string, value: unknown, min = 1): void {
  const isCount = value === Number.POSITIVE_INFINITY || Number.isSafeInteger(value)
  if (!isCount || (value as number) < min) throw invalid(what, field, value, `a whole number of at least ${min}`)
}

/** Milliseconds from 0 on. */
export function checkMs(what: string, field: string, value: unknown): void {
  if (!(typeof value === 'number' && value >= 0)) throw invalid(what, field, value, 'a number of milliseconds')
}

/** A time to wait: to `max` milliseconds. */
export function checkDelay(what: string, field: string, value: unknown, max = Number.MAX_VALUE): void {
  const isDelay = typeof value === 'number' && value > 0 && value <= max
  if (!isDelay) throw invalid(what, field, value, 'a number of milliseconds above 0')
}

export function checkSignal(what: string, value: unknown): void {
  if (value !== undefined && !isAbortSignal(value)) throw invalid(what, 'signal', value, 'an AbortSignal')
}

export function checkChoice(what: string, field: string, value: unknown, choices: readonly unknown[]): void {
  if (!choices.includes(value)) throw invalid(what, field, value, `one of ${choices.map(shown).join(', ')}`)
}

/** That an object of options has no others. `within`: the option that it is itself, and a dot. */
export function checkNames(what: string, options: unknown, known: readonly string[], within = ''): void {
  checkObject(what, within.slice(0, -1) || 'options', options)
  // Inherited options count too, except names that an application has added to all objects. No array is made: this may be called for each message.
  for (const name in options) {
    if (known.includes(name) || (name in Object.prototype && !Object.hasOwn(options, name))) continue
    throw new WalrusError(
      'INVALID_ARGUMENT',
      `${what} has no option ${within}${name}; its options are ${known.join(', ')}`,
      {
        field: within + name,
      },
    )
  }
}

export function invalid(what: string, field: string, value: unknown, wanted: string): WalrusError {
  return new WalrusError('INVALID_ARGUMENT', `${what}: ${field} is ${shown(value)}, expected ${wanted}`, { field })
}
