import { decodeError, encodeError, isError, isPlainObject, shown, WalrusError } from '@walrus-log/core'
import { bodyKindOf } from '../runtime/messages/body-classes.js'
import { builtInClass } from '../runtime/messages/kinds.js'
import { type ActorRef, isActorRef } from '../system/kernel/ref.js'

type OnRef = (ref: ActorRef<object>) => unknown

/** Deeper, a value is taken for one that contains itself, as between threads. */
const DEPTH_MAX = 500
const ORDINARY = { enumerable: true, writable: true, configurable: true }

/**
 * Copies a message as it would arrive in another thread (`transport/sendable.ts`): an object that is referred to
 * twice becomes two copies, and errors become plain ones with their code and fields. `onRef` gives the receiver's
 * ref. Throws `INVALID_ARGUMENT`, whose `field` is the path of a part that cannot be sent.
 */
export function copySent<Value>(value: Value, onRef: OnRef, path: string): Value {
  try {
    return copy(value, onRef, '', 0) as Value
  } catch {
    // To name each part takes longer than to copy it, so only the second attempt does.
    return copy(value, onRef, path, 0) as Value
  }
}

/** An empty `path` stays empty. */
function copy(value: unknown, onRef: OnRef, path: string, depth: number): unknown {
  if (typeof value === 'function' || typeof value === 'symbol') throw notSent(value, path)
  // Half of a surrogate pair has no bytes of its own.
  if (typeof value === 'string') return /\p{Surrogate}/u.test(value) ? Buffer.from(value).toString() : value
  if (typeof value !== 'object' || value === null) return value
  if (isActorRef(value)) return onRef(value)
  if (depth > DEPTH_MAX) throw notSent(value, `${path.slice(0, 100)}…`)
  if (isPlainObject(value)) {
    const copied: Record<string, unknown> = {}
    for (const name of Object.keys(value)) {
      const each = copy((value as typeof copied)[name], onRef, path && `${path}.${name}`, depth + 1)
      // To assign it would change the prototype.
      if (name === '__proto__') Object.defineProperty(copied, name, { ...ORDINARY, value: each })
      else copied[name] = each
    }
    return copied
  }
  const member = (each: unknown, step: string): unknown => copy(each, onRef, path && path + step, depth + 1)
  switch (builtInClass(value)) {
    case 'Array': {
      const copied: unknown[] = []
      for (const each of value as unknown[]) copied.push(member(each, path && `[${copied.length}]`))
      return copied
    }
    case 'Map':
      return new Map(
        [...(value as Map<unknown, unknown>)].map(([key, each]) => [
          member(key, '.keys()'),
          member(each, `.get(${shown(key)})`),
        ]),
      )
    case 'Set':
      return new Set([...(value as Set<unknown>)].map((each) => member(each, '.values()')))
    default:
      return copyWhole(value, path)
  }
}

function copyWhole(value: object, path: string): unknown {
  const kind = builtInClass(value)
  try {
    // Of memory that was transferred away, no copy is made.
    if (Object.getPrototypeOf(value) === Buffer.prototype) return Buffer.from(value as Buffer)
    if (kind === 'Uint8Array') return new Uint8Array(value as Uint8Array)
    if (kind === 'Date' || kind === 'RegExp' || kind === 'ArrayBuffer' || bodyKindOf(value) >= 0)
      return structuredClone(value)
  } catch {
    throw notSent(value, path)
  }
  if (isError(value)) return decodeError(encodeError(value))
  throw notSent(value, path)
}

function notSent(value: unknown, path: string): WalrusError {
  return new WalrusError(
    'INVALID_ARGUMENT',
    `${path}: ${shown(value)} cannot be sent; send plain data, Map, Set, Date, bytes, errors or refs`,
    { field: path },
  )
}
