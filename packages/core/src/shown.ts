import { types } from 'node:util'

const SHOWN_MAX = 80

/** Whether the text contains a token, a cluster's secret or PEM, which no message may quote. */
export const looksSecret = (text: string): boolean => /wtk1\.|wsk1\.|-----BEGIN /.test(text)

/** A terminal executes control characters, and bidirectional controls reorder what it shows. */
const UNPRINTABLE = /[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu

/** Untrusted text as one line that is safe for a terminal. It is escaped as in JSON, so JSON text stays valid. */
export const printable = (text: string): string =>
  text.replace(UNPRINTABLE, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`)

/** The same, but tabs and newlines stay. */
export const printableLines = (text: string): string =>
  text.replace(UNPRINTABLE, (character) =>
    character === '\t' || character === '\n' ? character : printable(character),
  )

/** What a caller gave, in a few words for a message. Never throws, and runs none of the caller's code. */
export function shown(value: unknown): string {
  switch (typeof value) {
    case 'string':
      return looksSecret(value) ? 'a token, secret or key' : JSON.stringify(value.slice(0, SHOWN_MAX))
    case 'bigint':
      return 'a bigint'
    case 'symbol':
      return 'a symbol'
    case 'function':
      return 'a function'
    case 'object':
      if (value === null) return 'null'
      return types.isProxy(value) ? 'a proxy' : Array.isArray(value) ? 'an array' : 'an object'
    default:
      return String(value)
  }
}
