import { isPlainObject } from './realms.js'

/**
 * A copy of a message from another thread, in which each string is this thread's own constant of that text. Looks
 * into plain objects; takes anything else as it is.
 *
 * V8's optimizing compiler of Node 22 sometimes takes a string from another thread and an equal constant for
 * different (`codec !== 'utf8'`, and in the next line `codec === 'utf8'`). So names that decide something are
 * replaced by constants when they arrive.
 */
export function ownWords<Value>(value: Value): Value {
  if (typeof value === 'string') return ownWord(value) as Value
  if (Array.isArray(value)) return value.map(ownWords) as Value
  if (typeof value !== 'object' || value === null || !isPlainObject(value)) return value
  return Object.fromEntries(Object.entries(value).map(([name, member]) => [name, ownWords(member)])) as Value
}

/** The name of a property is always a constant. */
function ownWord(word: string): string {
  return Object.keys({ [word]: 0 })[0]
}
