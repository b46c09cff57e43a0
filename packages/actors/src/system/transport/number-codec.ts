import type { Region } from '@walrus-log/core'

/**
 * Encodes messages that contain only numbers, booleans, null and undefined, in 8 bytes per value. This avoids the general packer, whose
 * code is cold in a thread that has just woken. Numbers are stored as doubles, and the other values as tagged NaNs.
 */
const VALUES_MAX = 16
/** The high word of a constant: a quiet NaN with our own payload. The low word is the constant's index. */
const CONSTANT = 0x7ff9_5741
const CONSTANTS = [undefined, null, false, true] as const
const NAN_HIGH = 0x7ff8_0000

export function areNumbers(values: readonly unknown[]): boolean {
  if (values.length > VALUES_MAX) return false
  for (let index = 0; index < values.length; index++) {
    const value = values[index]
    if (typeof value === 'number' || typeof value === 'boolean' || value === undefined || value === null) continue
    return false
  }
  return true
}

export function writeNumbers(region: Region, at: number, values: readonly unknown[]): void {
  const { u32, f64 } = region
  for (let index = 0; index < values.length; index++) {
    const to = (at >>> 3) + index
    const value = values[index]
    // A NaN may have any payload, including ours, so it is canonicalized below.
    if (typeof value === 'number' && !Number.isNaN(value)) {
      f64[to] = value
      continue
    }
    u32[2 * to] = typeof value === 'number' ? 0 : CONSTANTS.indexOf(value as undefined)
    u32[2 * to + 1] = typeof value === 'number' ? NAN_HIGH : CONSTANT
  }
}

export function readNumbers(region: Region, at: number, bytes: number): unknown[] {
  const first = at >>> 3
  // An array literal has the exact size, whereas `push` would allocate 17 slots.
  if (bytes === 8) return [readNumber(region, first)]
  const values: unknown[] = []
  for (let index = 0; index < bytes >>> 3; index++) values.push(readNumber(region, first + index))
  return values
}

/** Decodes the 8-byte value at `index`. */
function readNumber({ u32, f64 }: Region, index: number): unknown {
  if (u32[2 * index + 1] === CONSTANT) return CONSTANTS[u32[2 * index]]
  const value = f64[index]
  const integer = value | 0
  // Return small integers as Smis, which need no allocation and are most likely what the sender had.
  return integer === value && integer !== 0 ? integer : value
}
