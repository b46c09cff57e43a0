// Formats numbers, times and user-supplied text for the page.

const WHOLE = new Intl.NumberFormat('en-US', { maximumFractionDigits: 0 })
const COMPACT = new Intl.NumberFormat('en-US', { notation: 'compact', maximumSignificantDigits: 3 })

export const count = (value: number): string => WHOLE.format(value)
export const compact = (value: number): string => COMPACT.format(value)
export const counted = (value: number, noun: string): string => `${count(value)} ${noun}${value === 1 ? '' : 's'}`

export const percent = (fraction: number): string => `${count(Math.floor(100 * fraction))}%`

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

/** Like `duration`, but with milliseconds, because most jobs are short, and with a second unit, so that two long ones differ. */
export function preciseDuration(seconds: number): string {
  if (seconds < 1) return `${Math.round(seconds * 1000)} ms`
  if (seconds < 59.5) return duration(seconds)
  const [parts, unit, partUnit] =
    seconds < 3599.5 ? [Math.round(seconds), 'min', 's'] : [Math.round(seconds / 60), 'h', 'min']
  return `${count(Math.floor(parts / 60))} ${unit}${parts % 60 === 0 ? '' : ` ${parts % 60} ${partUnit}`}`
}

/** An id may have thousands of characters. */
const ID_SHOWN_MAX = 200

export const shortId = (id: string): string => (id.length > ID_SHOWN_MAX ? `${id.slice(0, ID_SHOWN_MAX)}…` : id)

/** The factor of each unit that the functions above print. */
const UNITS = new Map(
  Object.entries({
    ...{ KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30, TiB: 2 ** 40 },
    ...{ min: 60, h: 3600, days: 86_400 },
    ...{ 'K/s': 1e3, 'M/s': 1e6, 'B/s': 1e9 },
  }),
)

/** The number that a count, rate, size or duration shows, in its base unit. Null if the text has no number. */
export function quantityOf(text: string): number | null {
  const [, digits, unit] = /(\d[\d,.]*) ?(\S*)/.exec(text) ?? []
  return digits === undefined ? null : Number(digits.replaceAll(',', '')) * (UNITS.get(unit) ?? 1)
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

/** Whether times are shown and typed in UTC, instead of the browser's zone. The page renders again when it changes this. */
export const zone = { isUtc: false }

export const zoneName = (): string => (zone.isUtc ? 'UTC' : 'local time')

/** The browser's offset from UTC at a time, such as ` +05:30`. */
function offsetAt(date: Date): string {
  const minutes = -date.getTimezoneOffset()
  return ` ${minutes < 0 ? '-' : '+'}${new Date(Math.abs(minutes) * 60_000).toISOString().slice(11, 16)}`
}

/** Formats a time in the chosen zone. It always ends with its offset or `Z`, so that it can be pasted anywhere. */
export function timeText(ms: number): string {
  const date = new Date(ms)
  const shifted = ms - Math.trunc(date.getTimezoneOffset()) * 60_000
  return zone.isUtc || Number.isNaN(new Date(shifted).getTime()) ? utc(ms) : utc(shifted).replace('Z', offsetAt(date))
}

export const timeToSecond = (ms: number): string => timeText(ms).replace(/\.\d+/, '')

/** Adds the chosen zone to a typed date or time that has none. Any other text is unchanged. */
export function withZone(text: string): string {
  const [, day, clock = '00:00'] = /^(\d{4}-\d\d-\d\d)(?:[ T](\d\d:[\d:.]+))?$/.exec(text.trim()) ?? []
  const date = new Date(`${day}T${clock}`)
  if (day === undefined || Number.isNaN(date.getTime())) return text
  return `${day} ${clock}${zone.isUtc ? 'Z' : offsetAt(date)}`
}

/** Parses an offset, or a time. A time without a zone is UTC, so that a link means the same to everyone. The server parses any other text. */
export function position(text: string): number | string {
  const given = text.trim()
  if (/^\d+$/.test(given)) return Number(given)
  const time = given.replace(/^([\d-]+) /, '$1T').replace(/ (?=[+-]\d\d:\d\d$)/, '')
  return /T[\d:.]+$/.test(time) ? `${time}Z` : time
}

/** Characters to escape. Control characters would be invisible, and bidirectional controls could disguise a value. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: these are the ones to escape.
const HIDDEN = /[\x00-\x08\x0b-\x1f\x7f-\x9f\u061c\u200b\u200e\u200f\u202a-\u202e\u2066-\u2069\ufeff]/g

export const visible = (text: string): string =>
  text.replace(HIDDEN, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`)
