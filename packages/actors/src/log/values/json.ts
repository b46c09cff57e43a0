// Parses the values of the 'json' codec without rounding their integers.

/** Every shorter integer is exact as a number. */
export const DIGITS_MIN = 16
const INTEGER = /^-?\d+$/
/** What may precede a value in JSON. */
const BEFORE_VALUE = ':,[ \t\r\n'

/** Like `JSON.parse`, but an integer whose digits would change as a number is a `bigint`. */
export function parseJson(text: string): unknown {
  return mayRound(text) ? JSON.parse(text, exactly) : JSON.parse(text)
}

function exactly(_key: string, value: unknown, { source = '' }: { source?: string }): unknown {
  return typeof value === 'number' && !Number.isSafeInteger(value) && wouldChange(source) ? BigInt(source) : value
}

function wouldChange(token: string): boolean {
  return INTEGER.test(token) && String(Number(token)) !== token
}

/**
 * Whether the text has such an integer, or a string that looks like one. A reviver makes parsing several times slower, whereas this search
 * reads only every sixteenth character of most texts.
 */
function mayRound(text: string): boolean {
  const { length } = text
  for (let at = DIGITS_MIN - 1; at < length; at += DIGITS_MIN) {
    if (!isDigit(text.charCodeAt(at))) continue
    let from = at
    while (from > 0 && isDigit(text.charCodeAt(from - 1))) from--
    while (at < length && isDigit(text.charCodeAt(at))) at++
    if (at - from < DIGITS_MIN) continue
    if (from > 0 && text[from - 1] === '-') from--
    if ((from === 0 || BEFORE_VALUE.includes(text[from - 1])) && wouldChange(text.slice(from, at))) return true
  }
  return false
}

function isDigit(code: number): boolean {
  return code >= 0x30 && code <= 0x39
}
