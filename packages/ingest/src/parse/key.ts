/** A record's key, or why it has none. */
export type KeyResult = { key: string; reason?: undefined } | { key?: undefined; reason: string }

/**
 * Extracts a key as text. Numbers and booleans are formatted as in JSON. If the source text `json` is passed, large integers keep their
 * exact digits instead of being rounded.
 */
export function keyOf(value: unknown, field: string, json?: string): KeyResult {
  if (typeof value !== 'object' || value === null || !Object.hasOwn(value, field)) {
    return { reason: `no field ${JSON.stringify(field)}, which --key names` }
  }
  const key = (value as Record<string, unknown>)[field]
  if (typeof key === 'string') {
    if (key.isWellFormed()) return { key }
    return { reason: `field ${JSON.stringify(field)} has half of a surrogate pair, which is not valid in a key` }
  }
  if (typeof key === 'number' && Number.isInteger(key) && !Number.isSafeInteger(key) && json !== undefined) {
    const text = memberText(json, field)!
    return { key: /^-?\d+$/.test(text) ? text : String(key) }
  }
  if (typeof key === 'number' || typeof key === 'boolean') return { key: String(key) }
  const kind = key === null ? 'null' : Array.isArray(key) ? 'an array' : 'an object'
  return { reason: `field ${JSON.stringify(field)} is ${kind}; a key must be text, a number or a boolean` }
}

/** The source text of an object's field. `json` must be valid. If the name is repeated the last field wins, as in `JSON.parse`. */
export function memberText(json: string, field: string): string | undefined {
  let depth = 0
  let nameAt = json.indexOf('{') + 1
  let valueAt = -1
  let text: string | undefined
  for (let at = 0; at < json.length; at++) {
    const character = json[at]
    if (character === '"') {
      for (at++; json[at] !== '"'; at++) if (json[at] === '\\') at++
    } else if (depth === 1 && character === ':') {
      valueAt = JSON.parse(json.slice(nameAt, at)) === field ? at + 1 : -1
    } else if (depth === 1 && (character === ',' || character === '}')) {
      if (valueAt !== -1) text = json.slice(valueAt, at).trim()
      nameAt = at + 1
    } else if (character === '{' || character === '[') depth++
    else if (character === '}' || character === ']') depth--
  }
  return text
}
