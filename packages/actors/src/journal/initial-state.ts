// Gives each activation of a journaled actor or entity an initial state that no other activation can reach.

import { types } from 'node:util'
import { isPlainObject, WalrusError } from '@walrus-log/core'
import { bodyKindOf, bodyOf } from '../runtime/messages/body-classes.js'
import { builtInClass } from '../runtime/messages/kinds.js'
import type { AnyOptions } from './journaled-options.js'

export function initialStateOf({ initial, snapshot, restore }: AnyOptions, args: unknown): unknown {
  // A function's result is copied too, because it may be a constant, or a part of the `args` that all entities share.
  const given = typeof initial === 'function' ? initial(args) : initial
  if (typeof given !== 'object' || given === null) return given
  const copier = new Copier()
  const copy = copier.copy(given)
  if (!copier.hasMetInstance) return copy
  if (restore === undefined) return given
  // Only the user's code can build an instance, which may have private fields.
  return restore(snapshot === undefined ? copy : new Copier().copy(snapshot(given)))
}

/** Refuses an `initial` that cannot be copied. A state that is never stored may be of any class, such as an immutable collection. */
export function checkInitial({ initial, restore, snapshotEvery }: AnyOptions): void {
  if (restore !== undefined || snapshotEvery === Number.POSITIVE_INFINITY) return
  const copier = new Copier()
  copier.copy(initial)
  if (!copier.hasMetInstance) return
  throw new WalrusError(
    'INVALID_ARGUMENT',
    'defineJournaledActor: initial holds a class instance, which can be neither copied nor stored; use plain data, or define snapshot and restore',
    { field: 'initial' },
  )
}

/** Copies one value deeply. A class instance becomes a plain object. */
class Copier {
  hasMetInstance = false
  readonly #copies = new Map<object, unknown>()

  copy(value: unknown): unknown {
    if (typeof value !== 'object' || value === null) return value
    return this.#copies.get(value) ?? (isPlainObject(value) ? this.#copyFields(value) : this.#copyOther(value))
  }

  #copyFields(value: object): object {
    // Spreading defines an own `__proto__`, which an assignment would not.
    const copy: Record<string, unknown> = this.#keep(value, { ...value })
    for (const key of Object.keys(copy)) copy[key] = this.copy(copy[key])
    return Object.getPrototypeOf(value) === null ? Object.setPrototypeOf(copy, null) : copy
  }

  #copyOther(value: object): unknown {
    switch (builtInClass(value)) {
      case 'Array': {
        const copy = this.#keep<unknown[]>(value, [])
        for (const member of value as unknown[]) copy.push(this.copy(member))
        return copy
      }
      case 'Map': {
        const copy = this.#keep(value, new Map<unknown, unknown>())
        for (const [key, member] of value as Map<unknown, unknown>) copy.set(this.copy(key), this.copy(member))
        return copy
      }
      case 'Set': {
        const copy = this.#keep(value, new Set<unknown>())
        for (const member of value as Set<unknown>) copy.add(this.copy(member))
        return copy
      }
      case 'Date':
        return this.#keep(value, new Date(value as Date))
      case 'RegExp':
        return this.#keep(value, new RegExp(value as RegExp))
      case 'ArrayBuffer':
        return this.#keep(value, (value as ArrayBuffer).slice(0))
    }
    if (types.isNativeError(value)) return value
    const kind = bodyKindOf(value)
    if (kind >= 0) {
      const { buffer, byteOffset, byteLength } = value as ArrayBufferView
      return this.#keep(value, bodyOf(new Uint8Array(buffer, byteOffset, byteLength).slice().buffer, kind))
    }
    this.hasMetInstance = true
    return this.#copyFields(value)
  }

  #keep<Copy>(value: object, copy: Copy): Copy {
    this.#copies.set(value, copy)
    return copy
  }
}
