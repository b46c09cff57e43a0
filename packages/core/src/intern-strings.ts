import { isPlainObject } from './realms.js'

/**
 * Copies a message from another thread, interning each string in this thread. Recurses into arrays and plain objects, and keeps
 * other values as they are.
 *
 * V8 compares an interned string with a constant by its address, which is about five times as fast as by its content. Use this for settings
 * and names that are kept, and compared for each record or message.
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
