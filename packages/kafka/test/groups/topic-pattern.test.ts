import { expect, test } from 'vitest'
import { PatternMatches } from '#kafka/groups/pattern-matches.js'
import { TopicPattern } from '#kafka/groups/topic-pattern.js'
import { below, randomOf, SEED } from '../../../core/test/support/random.js'

test('random patterns match the same names as anchored JavaScript regular expressions', () => {
  const random = randomOf(SEED)
  const pick = (choices: string | string[]): string => choices[below(random, choices.length)]
  const repeat = (): string => pick(['', '', '*', '+', '?', '*?', '{2}', '{0,2}', '{1,}'])
  const atom = (depth: number): string =>
    depth > 0 && random() < 0.3
      ? `${pick(['(', '(?:'])}${sequence(depth - 1)}|${sequence(depth - 1)})`
      : pick(['a', 'b', '.', '\\.', '-', '\\d', '\\w', '[a-b]', '[^a]', '[\\d.-]'])
  const sequence = (depth: number): string =>
    Array.from({ length: below(random, 4) }, () =>
      random() < 0.1 ? pick(['^', '$', '\\b']) : atom(depth) + repeat(),
    ).join('')
  let matches = 0
  for (let round = 0; round < 500; round++) {
    const source = sequence(1)
    const pattern = new TopicPattern(source)
    const names = Array.from({ length: 20 }, () =>
      Array.from({ length: below(random, 5) }, () => pick('ab1.-')).join(''),
    )
    const expected = names.filter((name) => new RegExp(`^(?:${source})$`).test(name))
    expect(
      names.filter((name) => pattern.matches(name)),
      source,
    ).toEqual(expected)
    matches += expected.length
  }
  expect(matches).toBeGreaterThan(500)
})

test.each([
  ['(?i)ab', 'AB', 'ABC'],
  ['(?i:a)b', 'Ab', 'AB'],
  ['\\Qa.b\\E.', 'a.bc', 'axbc'],
  ['[[:digit:]_]+', '1_2', 'a'],
  ['\\A(?P<name>a)\\z', 'a', 'aa'],
  ['[]a]\\-', 'a-', 'b-'],
  ['(^a.*)|(^b.*)', 'bc', 'cb'],
])('the RE2 pattern %s matches %s but not %s', (source, yes, no) => {
  expect(new PatternMatches().matching(source, [yes, no])).toEqual([yes])
})

test.each([
  '(',
  'a)',
  '[a',
  '*a',
  'a**',
  'a{2,1}',
  'a{1001}',
  '(?=a)',
  '(a)\\1',
  '[b-a]',
  '\\',
  '(a{999}){999}',
  '('.repeat(5000),
])('malformed or oversized pattern %# is refused with a reason', (source) =>
  expect(new PatternMatches().matching(source, ['a'])).toEqual(expect.any(String)),
)

test('a pattern that would backtrack in JavaScript runs in linear time, and an expensive pattern is refused', () => {
  const pattern = new TopicPattern('(a+)+(a|aa)*b')
  expect(pattern.matches('a'.repeat(200))).toBe(false)
  expect(pattern.work).toBeLessThan(200 * 40)
  const names = Array.from({ length: 100 }, (_, index) => `${index}`.padEnd(200, 'a'))
  expect(new PatternMatches().matching('(.*){1000}', names)).toBe('it takes too long to match')
})
