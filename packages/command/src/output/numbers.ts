// Formats numbers for display.

import type { Durability } from '@walrus-log/actors'

/** Groups the digits itself where it can, because the first use of `Intl` adds 25 ms to the start of every command. */
export function count(value: number): string {
  const whole = Math.round(value)
  return Number.isSafeInteger(whole) ? String(whole).replace(/\B(?=(\d{3})+$)/g, ',') : whole.toLocaleString('en-US')
}

export function counted(value: number, noun: string): string {
  return `${count(value)} ${noun}${value === 1 ? '' : 's'}`
}

/** About three significant digits, without rounding away any digit before the decimal point. */
export function decimal(value: number): string {
  if (value >= 100) return count(value)
  return value.toFixed(value >= 10 ? 1 : 2)
}

export function seconds(value: number): string {
  return `${value >= 10 ? count(value) : value.toFixed(2)} s`
}

export function timeLeft(value: number): string {
  if (value < 100) return `${Math.ceil(value)} s`
  const minutes = Math.ceil(value / 60)
  return minutes < 100 ? `${minutes} min` : `${decimal(value / 3600)} h`
}

export function durabilityText(durability: Durability): string {
  return typeof durability === 'string' ? durability : `synced every ${durability.everyMs} ms`
}

/** The lines to print below a table of topics, among which are these queues. `flags` select their log. */
export const queueNotes = (queues: readonly string[], flags: string): string[] =>
  queues.length === 0
    ? []
    : [
        `A queue's records are not its jobs; see 'walrus queue list${flags}' for ${queues.length > 3 ? counted(queues.length, 'queue') : queues.join(', ')}`,
      ]

/** The lines to print below a table of groups. */
export const lagNotes = (groups: readonly { lag: number }[]): string[] =>
  groups.some(({ lag }) => lag > 0) ? ['Lag is an upper bound, because offsets without a record count too'] : []
