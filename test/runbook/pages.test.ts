// Fails when the manual gets a remedy, or a message advises a command, and no test names it.

import fs from 'node:fs'
import { expect, test } from 'vitest'
import { advisedCommands } from './advice.js'
import { NOT_ADVICE, UNTESTED } from './advice-exceptions.js'
import { remediesOf, rows, sectionsOf } from './pages.js'

/** Each page, with the least numbers of remedies and of commands in code blocks that must be found in it. */
const PAGES = [
  ['runbook.md', 4, 2],
  ['backup.md', 4, 3],
  ['full-disk.md', 2, 1],
] as const

const folder = new URL('.', import.meta.url)
const source = fs
  .readdirSync(folder)
  .filter((name) => name.endsWith('.ts'))
  .map((name) => fs.readFileSync(new URL(name, folder), 'utf8'))
  .join('\n')

/** The string literals that follow `call` in this folder's files. */
const literalsAfter = (call: string): string[] =>
  [...source.matchAll(new RegExp(`${call}\\s*(['"])(.+?)\\1`, 'g'))].map((match) => match[2])

test("each row of the runbook's tables, and each of its alternatives, has a test", () => {
  const starts = literalsAfter('\\brow\\(')
  const symptoms = rows().map(({ title }) => title)
  expect(symptoms.length).toBeGreaterThan(35)
  expect(symptoms.filter((symptom) => !starts.some((start) => symptom.startsWith(start)))).toEqual([])
})

test.each(PAGES)('each section of %s has a test', (page, remediesMin) => {
  const tested = literalsAfter(`\\bsection\\(\\s*'${page}',`)
  const headings = remediesOf(page).map(({ title }) => title)
  expect(headings.length).toBeGreaterThanOrEqual(remediesMin)
  expect(headings.filter((heading) => !tested.includes(heading))).toEqual([])
})

test.each(PAGES)('each command in the code blocks of %s is run by a test', (page, _, commandsMin) => {
  const starts = literalsAfter('\\.command\\(')
  const commands = sectionsOf(page).flatMap(({ blockCommands }) => blockCommands)
  expect(commands.length).toBeGreaterThanOrEqual(commandsMin)
  expect(commands.filter((command) => !starts.some((start) => command.startsWith(start)))).toEqual([])
})

test("each command in the runbook's text is run by a test", () => {
  const starts = literalsAfter('\\.command\\(')
  const commands = [...rows(), ...remediesOf('runbook.md'), ...remediesOf('full-disk.md')]
    .flatMap(({ inlineCode }) => inlineCode)
    .filter((code) => code.startsWith('walrus '))
  expect(commands.length).toBeGreaterThan(20)
  expect(commands.filter((command) => !starts.some((start) => command.startsWith(start)))).toEqual([])
})

const testedAdvice = [...source.matchAll(/\badvice\(\s*'(.+?)',\s*'(.+?)'/g)].map((match) => `${match[1]}: ${match[2]}`)

test('each command that a message advises is run by a test, which takes it from that message', () => {
  const advised = advisedCommands()
  const excepted = [...NOT_ADVICE, ...UNTESTED]
  expect(advised.length).toBeGreaterThan(70)
  expect(advised.filter((entry) => !testedAdvice.includes(entry) && !excepted.includes(entry))).toEqual([])
  expect(excepted.filter((entry) => testedAdvice.includes(entry) || !advised.includes(entry))).toEqual([])
})

test('an advised command without a test of its own is run for another message, or for the manual', () => {
  const subcommandOf = (entry: string): string => entry.split(': ')[1]
  const fromManual = literalsAfter('\\.command\\(').map((command) => command.replace('walrus ', ''))
  const run = [...testedAdvice.map(subcommandOf), ...fromManual]
  expect(UNTESTED.filter((entry) => !run.includes(subcommandOf(entry)))).toEqual([])
})
