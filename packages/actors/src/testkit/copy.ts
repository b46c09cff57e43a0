import { decodeError, encodeError, isError, isPlainObject, shown, WalrusError } from '@walrus-log/core'
import { bodyKindOf } from '../runtime/messages/body-classes.js'
import { builtInClass } from '../runtime/messages/kinds.js'
import { type ActorRef, isActorRef } from '../system/kernel/ref.js'

type OnRef = (ref: ActorRef<object>) => unknown

/** A value nested deeper than this is treated as circular, as it is when sent between real threads. */
const DEPTH_MAX = 500
const ORDINARY = { enumerable: true, writable: true, configurable: true }

/**
 * Copies a message as it would arrive in another thread (`transport/sendable.ts`): an object that is referenced twice becomes two copies, and
 * errors become plain errors with their code and fields. `onRef` returns the receiver's ref. Throws `INVALID_ARGUMENT`, whose `field` is
 * the path of the part that cannot be sent.
 */
export function copySent<Value>(value: Value, onRef: OnRef, path: string): Value {
  try {
    return copy(value, onRef, '', 0) as Value
  } catch {
    // Repeat the copy with paths, for the error. The first attempt omits them, because they take longer to build than the copy.
    return copy(value, onRef, path, 0) as Value
  }
}

/** With an empty `path`, no paths are built for nested values. */
function copy(value: unknown, onRef: OnRef, path: string, depth: number): unknown {
  if (typeof value === 'function' || typeof value === 'symbol') throw notSent(value, path)
  // A lone surrogate has no UTF-8 encoding, and is replaced.
  if (typeof value === 'string') return /\p{Surrogate}/u.test(value) ? Buffer.from(value).toString() : value
  if (typeof value !== 'object' || value === null) return value
  if (isActorRef(value)) return onRef(value)
  if (depth > DEPTH_MAX) throw notSent(value, `${path.slice(0, 100)}…`)
  if (isPlainObject(value)) {
    const copied: Record<string, unknown> = {}
    for (const name of Object.keys(value)) {
      const each = copy((value as typeof copied)[name], onRef, path && `${path}.${name}`, depth + 1)
      // Assigning this key would change the prototype.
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
      return copyLeaf(value, path)
  }
}

function copyLeaf(value: object, path: string): unknown {
  const kind = builtInClass(value)
  try {
    // Copying a detached buffer throws.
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
