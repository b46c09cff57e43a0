import { decodeError, encodeError, isError, isPlainObject, isUrlObject, shown, WalrusError } from '@walrus-log/core'
import { builtInClass } from '../runtime/messages/kinds.js'
import { memoryOf, noteArrived, type SentAs } from '../runtime/transfer.js'
import { type ActorRef, isActorRef } from '../system/kernel/ref.js'
import {
  type Binary,
  copyOfView,
  emptyAll,
  handOverOf,
  isBinary,
  sharedWithEntityError,
  viewKindOf,
} from '../system/transport/hand-over.js'

type OnRef = (ref: ActorRef<object>) => unknown

/** One message that is being copied. */
interface Sending {
  readonly onRef: OnRef
  readonly as: SentAs
  /** The copy of each buffer that the message moves. The originals are emptied only once all of the message has been copied. */
  readonly moved: Map<ArrayBuffer, ArrayBuffer>
}

/** A value nested deeper than this is treated as circular, as it is when sent between real threads. */
const DEPTH_MAX = 500
const ORDINARY = { enumerable: true, writable: true, configurable: true }

/**
 * Copies a message as it would arrive in another thread (`transport/sendable.ts`): an object that is referenced twice becomes two copies, and
 * errors become plain errors with their code and fields. `onRef` returns the receiver's ref. Throws `INVALID_ARGUMENT`, whose `field` is
 * the path of the part that cannot be sent.
 */
export function copySent<Value>(value: Value, onRef: OnRef, path: string, as: SentAs = 'message'): Value {
  const sending: Sending = { onRef, as, moved: new Map() }
  let copied: unknown
  try {
    copied = copy(value, sending, '', 0)
  } catch {
    // Repeat the copy with paths, for the error. The first attempt omits them, because they take longer to build than the copy.
    copied = copy(value, sending, path, 0)
  }
  emptyAll(sending.moved.keys())
  return copied as Value
}

/** With an empty `path`, no paths are built for nested values. */
function copy(value: unknown, sending: Sending, path: string, depth: number): unknown {
  if (typeof value === 'function' || typeof value === 'symbol') throw notSent(value, path)
  if (typeof value !== 'object' || value === null) return value
  if (isActorRef(value)) return sending.onRef(value)
  if (depth > DEPTH_MAX) throw notSent(value, `${path.slice(0, 100)}…`)
  if (isPlainObject(value)) {
    const copied: Record<string, unknown> = {}
    for (const name of Object.keys(value)) {
      const each = copy((value as typeof copied)[name], sending, path && `${path}.${name}`, depth + 1)
      // Assigning this key would change the prototype.
      if (name === '__proto__') Object.defineProperty(copied, name, { ...ORDINARY, value: each })
      else copied[name] = each
    }
    return copied
  }
  const member = (each: unknown, step: string): unknown => copy(each, sending, path && path + step, depth + 1)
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
      if (sending.as === 'args' && isUrlObject(value)) return new URL(value.href)
      return (isBinary(value) && maybeHandOver(value, sending, path)) || copyLeaf(value, path)
  }
}

function maybeHandOver(value: Binary, { as, moved }: Sending, path: string): Binary | undefined {
  const how = handOverOf(value, as)
  if (how === 'copy') return undefined
  if (as === 'entity') throw sharedWithEntityError(path)
  if (how === 'move-copy') {
    const copied = copyOfView(value as ArrayBufferView)
    noteArrived(copied)
    return copied
  }
  const original = memoryOf(value) as ArrayBuffer
  const memory = moved.get(original) ?? structuredClone(original)
  if (how === 'move') moved.set(original, memory)
  const handed = ArrayBuffer.isView(value) ? viewLike(value, memory) : memory
  noteArrived(handed)
  return handed
}

function viewLike(view: ArrayBufferView, memory: ArrayBuffer): ArrayBufferView {
  if (Buffer.isBuffer(view)) return Buffer.from(memory, view.byteOffset, view.length)
  const View = view.constructor as Uint8ArrayConstructor
  return new View(memory, view.byteOffset, (view as Partial<Uint8Array>).length ?? view.byteLength)
}

function copyLeaf(value: object, path: string): unknown {
  const kind = builtInClass(value)
  try {
    // Copying a detached buffer throws.
    if (Object.getPrototypeOf(value) === Buffer.prototype) return Buffer.from(value as Buffer)
    if (kind === 'Uint8Array') return new Uint8Array(value as Uint8Array)
    if (kind === 'Date' || kind === 'RegExp' || kind === 'ArrayBuffer') return structuredClone(value)
    if (viewKindOf(value) >= 0) return copyOfView(value as ArrayBufferView)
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
