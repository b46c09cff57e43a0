// Formats numbers, times and user-supplied text for the page.

const WHOLE = new Intl.NumberFormat('en-US', { maximumFractionDigits: 0 })
const COMPACT = new Intl.NumberFormat('en-US', { notation: 'compact', maximumSignificantDigits: 3 })

export const count = (value: number): string => WHOLE.format(value)
export const compact = (value: number): string => COMPACT.format(value)
export const counted = (value: number, noun: string): string => `${count(value)} ${noun}${value === 1 ? '' : 's'}`

export function rate(value: number | undefined): string {
  if (value === undefined) return '–'
  return `${value > 0 && value < 10 ? value.toFixed(1) : compact(Math.round(value))}/s`
}

export function size(bytes: number): string {
  const power = Math.min(Math.floor(Math.log2(Math.max(bytes, 1)) / 10), 4)
  return power === 0 ? `${bytes} B` : `${(bytes / 1024 ** power).toFixed(1)} ${' KMGT'[power]}iB`
}

export function duration(seconds: number): string {
  if (seconds < 10) return `${Number(seconds.toFixed(1))} s`
  if (seconds < 100) return `${Math.round(seconds)} s`
  if (seconds < 6000) return `${Math.round(seconds / 60)} min`
  return seconds < 172_800 ? `${Math.round(seconds / 3600)} h` : `${count(seconds / 86_400)} days`
}

export function relative(ms: number): string {
  const seconds = (ms - Date.now()) / 1000
  return seconds > 0 ? `in ${duration(seconds)}` : `${duration(-seconds)} ago`
}

/** Formats a time in UTC, to match the commands and most server logs. */
export function utc(ms: number): string {
  const date = new Date(ms)
  return Number.isNaN(date.getTime()) ? `${ms} ms` : date.toISOString().replace('T', ' ')
}

/** Parses a position typed by the user: an offset, or a time, which is UTC unless it has a zone. The server parses any other text. */
export function position(text: string): number | string {
  const given = text.trim()
  if (/^\d+$/.test(given)) return Number(given)
  const time = given.replace(/^([\d-]+) /, '$1T')
  return /T[\d:.]+$/.test(time) ? `${time}Z` : time
}

/** Characters to escape. Control characters would be invisible, and bidirectional controls could disguise a value. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: these are the ones to escape.
const HIDDEN = /[\x00-\x08\x0b-\x1f\x7f-\x9f\u061c\u200b\u200e\u200f\u202a-\u202e\u2066-\u2069\ufeff]/g

export const visible = (text: string): string =>
  text.replace(HIDDEN, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`)
