import { expect, test } from 'vitest'
import { findQuote } from '../mutation/find-mutants.mjs'

const marked = (text: string, quote: string) => findQuote(text, quote).map(([from, to]) => text.slice(from, to))

test('a quote matches across line breaks, indentation and comments', () => {
  const text = 'if (a[0] ||\n    // Why.\n    /* And\n     why. */\n    b(1) &&\n  c)\n  throw error'
  expect(marked(text, 'a[0] || «b(1) && c»)\n        throw')).toEqual(['b(1) &&\n  c'])
})

test('a quote matches each place in the code, and none in a comment', () => {
  const text = '/** Calls a.b(). */\na.b()\n  // a.b()\naxb()\na.b()'
  expect(marked(text, '«a.b()»')).toEqual(['a.b()', 'a.b()'])
})
