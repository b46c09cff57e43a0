import { types } from 'node:util'

const SHOWN_MAX = 80

/** Whether the text contains a token, a cluster secret or PEM data. No message may quote such text. */
export const looksSecret = (text: string): boolean => /wtk1\.|wsk1\.|-----BEGIN /.test(text)

/** Characters that are unsafe to print: a terminal executes control characters, and bidirectional controls reorder the text. */
const UNPRINTABLE = /[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu

/** Makes untrusted text a single line that is safe for a terminal. It uses JSON escapes, so JSON text stays valid. */
export const printable = (text: string): string =>
  text.replace(UNPRINTABLE, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`)

/** Like `printable`, but keeps tabs and newlines. */
export const printableLines = (text: string): string =>
  text.replace(UNPRINTABLE, (character) =>
    character === '\t' || character === '\n' ? character : printable(character),
  )

/** Briefly describes a caller's value for an error message. Never throws, and runs none of the caller's code. */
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
