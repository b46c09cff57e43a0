import type { Region } from '@walrus-log/core'

/**
 * Messages of numbers, booleans, null and undefined only: 8 bytes each, without the general packer, whose code alone is
 * what a thread that was asleep waits for. A number is its double; the others are doubles that no number is.
 */
const VALUES_MAX = 16
/** The high word of what is no number: a quiet NaN with a payload of ours. The low word says what it is. */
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
    // One that is not a number may have any payload, also ours.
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
  // Of its own size: a list that is pushed to has room for 17 at once.
  if (bytes === 8) return [readNumber(region, first)]
  const values: unknown[] = []
  for (let index = 0; index < bytes >>> 3; index++) values.push(readNumber(region, first + index))
  return values
}

/** The value in the double of that index. */
function readNumber({ u32, f64 }: Region, index: number): unknown {
  if (u32[2 * index + 1] === CONSTANT) return CONSTANTS[u32[2 * index]]
  const value = f64[index]
  const whole = value | 0
  // A small whole number is what the other side has most likely had, and costs no memory of its own.
  return whole === value && whole !== 0 ? whole : value
}
