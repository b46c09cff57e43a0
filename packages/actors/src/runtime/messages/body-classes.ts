import { builtInClass } from './kinds.js'

/** Typed array classes in msgpackr's numbering. The numbers are stored in records. */
const BODY_CLASSES = [
  Int8Array,
  Uint8Array,
  Uint8ClampedArray,
  Int16Array,
  Uint16Array,
  Int32Array,
  Uint32Array,
  Float32Array,
  Float64Array,
  BigInt64Array,
  BigUint64Array,
] as const
export const BODY_ARRAY_BUFFER = 16
const BODY_DATA_VIEW = 17
/** Used only in messages. */
const BODY_BUFFER = 100

/** Wraps the buffer in the class numbered `kind`, or in a `Uint8Array` if the number is unknown. */
export function bodyOf(buffer: ArrayBuffer, kind: number): unknown {
  if (kind === BODY_ARRAY_BUFFER) return buffer
  if (kind === BODY_DATA_VIEW) return new DataView(buffer)
  if (kind === BODY_BUFFER) return Buffer.from(buffer)
  return new (BODY_CLASSES[kind] ?? Uint8Array)(buffer)
}

/** The class number of a view, or -1 if its class has none, such as a subclass. */
export function bodyKindOf(value: object): number {
  if (Object.getPrototypeOf(value) === Buffer.prototype) return BODY_BUFFER
  const name = builtInClass(value)
  return name === 'DataView' ? BODY_DATA_VIEW : BODY_CLASSES.findIndex((kind) => kind.name === name)
}
