// Turns a decoded value of any depth into a list that every message can carry, and back. Neither direction is recursive.

import { types } from 'node:util'
import { isPlainObject } from '@walrus-log/core'

/** The parts of a value, breadth first. A container is its kind and its number of members; keys count as members. */
export type FlatValue = FlatPart[]
type FlatPart = ['array' | 'object' | 'map' | 'set', count: number] | ['text', json: string] | ['other', value: unknown]

export function flatten(whole: unknown): FlatValue {
  const parts: FlatValue = []
  const values = [whole]
  const open = (kind: 'array' | 'object' | 'map' | 'set', members: readonly unknown[]): void => {
    parts.push([kind, members.length])
    for (const member of members) values.push(member)
  }
  for (const value of values) {
    // JSON escapes a lone surrogate, which an entity's inbox could not store.
    if (typeof value === 'string') parts.push(['text', JSON.stringify(value)])
    else if (Array.isArray(value)) open('array', value)
    else if (types.isMap(value)) open('map', [...value].flat())
    else if (types.isSet(value)) open('set', [...value])
    else if (typeof value === 'object' && value && isPlainObject(value)) open('object', Object.entries(value).flat())
    else parts.push(['other', value])
  }
  return parts
}

/** Throws if the list did not come from `flatten`. */
export function unflatten(parts: FlatValue): unknown {
  const values = new Array<unknown>(parts.length)
  // The members of the last container are the last values that no container has taken.
  for (let index = parts.length - 1, end = parts.length; index >= 0; index--) {
    const [kind, content] = parts[index]
    if (kind === 'text') values[index] = JSON.parse(content)
    else if (kind === 'other') values[index] = content
    else {
      if (!(content >= 0 && end - content > index)) throw new RangeError('a container has too many members')
      values[index] = containerOf(kind, values.slice(end - content, end))
      end -= content
    }
  }
  return values[0]
}

function containerOf(kind: string, members: unknown[]): unknown {
  if (kind === 'array') return members
  if (kind === 'set') return new Set(members)
  const entries = Array.from({ length: members.length / 2 }, (_, at) => [members[2 * at], members[2 * at + 1]] as const)
  return kind === 'map' ? new Map(entries) : Object.fromEntries(entries)
}
