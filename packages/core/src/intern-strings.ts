import { isPlainObject } from './realms.js'

/**
 * Copies a message from another thread, interning each string in this thread. Recurses into arrays and plain objects, and keeps
 * other values as they are.
 *
 * In Node 22, V8's optimizing compiler sometimes treats a string from another thread as different from an equal constant
 * (`codec !== 'utf8'`, then `codec === 'utf8'` on the next line). Strings that the code branches on must therefore be interned on arrival.
 */
export function internStrings<Value>(value: Value): Value {
  if (typeof value === 'string') return intern(value) as Value
  if (Array.isArray(value)) return value.map(internStrings) as Value
  if (typeof value !== 'object' || value === null || !isPlainObject(value)) return value
  const copy = { ...value } as Record<string, unknown>
  for (const name of Object.keys(copy)) copy[name] = internStrings(copy[name])
  return copy as Value
}

/** V8 always interns property names. An object without a prototype is a dictionary, so it needs no hidden class for each word. */
function intern(word: string): string {
  return Object.keys({ __proto__: null, [word]: 0 })[0]
}
