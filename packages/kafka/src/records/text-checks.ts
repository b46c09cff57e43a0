// Checks UTF-8 and JSON in place. `isUtf8` and `JSON.parse` would cost a view or a string, and a call into C++, for each record.

import { NESTING_MAX } from '@walrus-log/core'

export function isUtf8(bytes: Uint8Array, from: number, end: number): boolean {
  let at = from
  while (at < end && at >= 0) at = bytes[at] < 0x80 ? at + 1 : skipMultibyte(bytes, at)
  return at === end
}

const INVALID = -1

/** Rejects overlong forms, surrogates, and anything above U+10FFFF. The caller checks that the character ends within bounds. */
function skipMultibyte(bytes: Uint8Array, at: number): number {
  const first = bytes[at]
  const second = bytes[at + 1]
  if (first < 0xc2 || first > 0xf4 || (second & 0xc0) !== 0x80) return INVALID
  if (first < 0xe0) return at + 2
  if ((bytes[at + 2] & 0xc0) !== 0x80) return INVALID
  if (first < 0xf0) return (first === 0xe0 && second < 0xa0) || (first === 0xed && second > 0x9f) ? INVALID : at + 3
  if ((bytes[at + 3] & 0xc0) !== 0x80) return INVALID
  return (first === 0xf0 && second < 0x90) || (first === 0xf4 && second > 0x8f) ? INVALID : at + 4
}

const code = (character: string): number => character.charCodeAt(0)
const [QUOTE, BACKSLASH, COMMA, COLON, MINUS, PLUS, POINT, ZERO, NINE] = [...'"\\,:-+.09'].map(code)
const [OPEN_OBJECT, CLOSE_OBJECT, OPEN_ARRAY, CLOSE_ARRAY, LETTER_E, LETTER_U] = [...'{}[]eu'].map(code)
const LOWER_CASE = 0x20
const WORDS = ['true', 'false', 'null']

function byteSet(characters: string): Uint8Array {
  const set = new Uint8Array(256)
  for (const character of characters) set[code(character)] = 1
  return set
}

const SPACES = byteSet(' \t\r\n')
const ESCAPES = byteSet('"\\/bfnrt')
const HEX_DIGITS = byteSet('0123456789abcdefABCDEF')

/** The closing bracket of each open array and object. */
const closers = new Uint8Array(NESTING_MAX)

/** Whether the bytes are UTF-8 that `JSON.parse` accepts, nested at most `NESTING_MAX` deep. */
export function isJson(bytes: Uint8Array, from: number, end: number): boolean {
  let depth = 0
  let at = from
  for (;;) {
    if (depth > 0 && closers[depth - 1] === CLOSE_OBJECT) at = skipName(bytes, at, end)
    if (at === INVALID) return false
    at = skipSpaces(bytes, at, end)
    if (at >= end) return false
    const first = bytes[at]
    if (first === OPEN_OBJECT || first === OPEN_ARRAY) {
      if (depth === NESTING_MAX) return false
      closers[depth++] = first === OPEN_OBJECT ? CLOSE_OBJECT : CLOSE_ARRAY
      at = skipSpaces(bytes, at + 1, end)
      if (bytes[at] !== closers[depth - 1]) continue
    } else {
      at =
        first === QUOTE ? skipString(bytes, at, end) : first > NINE ? skipWord(bytes, at) : skipNumber(bytes, at, end)
      if (at === INVALID) return false
      at = skipSpaces(bytes, at, end)
    }
    for (; depth > 0 && at < end && bytes[at] === closers[depth - 1]; depth--) at = skipSpaces(bytes, at + 1, end)
    if (depth === 0) return at === end
    if (at >= end || bytes[at++] !== COMMA) return false
  }
}

// Each function below returns the position after its token, or `INVALID`. `isJson` rejects a token that extends past `end`.

function skipSpaces(bytes: Uint8Array, from: number, end: number): number {
  let at = from
  while (at < end && SPACES[bytes[at]] === 1) at++
  return at
}

/** Skips a property name and its colon. */
function skipName(bytes: Uint8Array, from: number, end: number): number {
  let at = skipSpaces(bytes, from, end)
  if (bytes[at] !== QUOTE) return INVALID
  at = skipString(bytes, at, end)
  if (at === INVALID) return INVALID
  at = skipSpaces(bytes, at, end)
  return bytes[at] === COLON ? at + 1 : INVALID
}

function skipString(bytes: Uint8Array, from: number, end: number): number {
  for (let at = from + 1; at < end && at !== INVALID;) {
    const byte = bytes[at]
    if (byte === QUOTE) return at + 1
    if (byte < 0x20) return INVALID
    if (byte === BACKSLASH) at = skipEscape(bytes, at)
    else at = byte < 0x80 ? at + 1 : skipMultibyte(bytes, at)
  }
  return INVALID
}

function skipEscape(bytes: Uint8Array, from: number): number {
  if (bytes[from + 1] !== LETTER_U) return ESCAPES[bytes[from + 1]] === 1 ? from + 2 : INVALID
  for (let at = from + 2; at < from + 6; at++) if (HEX_DIGITS[bytes[at]] !== 1) return INVALID
  return from + 6
}

function skipWord(bytes: Uint8Array, from: number): number {
  for (let index = 0; index < WORDS.length; index++) {
    const word = WORDS[index]
    let same = 0
    while (same < word.length && bytes[from + same] === word.charCodeAt(same)) same++
    if (same === word.length) return from + same
  }
  return INVALID
}

function skipNumber(bytes: Uint8Array, from: number, end: number): number {
  let at = bytes[from] === MINUS ? from + 1 : from
  at = bytes[at] === ZERO ? at + 1 : skipDigits(bytes, at, end)
  if (at !== INVALID && at < end && bytes[at] === POINT) at = skipDigits(bytes, at + 1, end)
  if (at === INVALID || at >= end || (bytes[at] | LOWER_CASE) !== LETTER_E) return at
  return skipDigits(bytes, bytes[at + 1] === PLUS || bytes[at + 1] === MINUS ? at + 2 : at + 1, end)
}

function skipDigits(bytes: Uint8Array, from: number, end: number): number {
  let at = from
  while (at < end && bytes[at] >= ZERO && bytes[at] <= NINE) at++
  return at === from ? INVALID : at
}
