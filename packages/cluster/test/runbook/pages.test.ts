import fs from 'node:fs'
import { expect, test } from 'vitest'
import { rows, sectionsOf } from './pages.js'

const PAGES = ['runbook.md', 'backup.md']

const folder = new URL('.', import.meta.url)
const source = fs
  .readdirSync(folder)
  .filter((name) => name.endsWith('.ts'))
  .map((name) => fs.readFileSync(new URL(name, folder), 'utf8'))
  .join('\n')

/** The string literals that follow `call` in this folder's files. */
const literalsAfter = (call: string): string[] =>
  [...source.matchAll(new RegExp(`${call}\\s*(['"])(.+?)\\1`, 'g'))].map((match) => match[2])

test("each row of the runbook's table has a test", () => {
  const starts = literalsAfter('\\brow\\(')
  const symptoms = rows().map(({ title }) => title)
  expect(symptoms.length).toBeGreaterThan(10)
  expect(symptoms.filter((symptom) => !starts.some((start) => symptom.startsWith(start)))).toEqual([])
})

test.each(PAGES)('each section of %s has a test', (page) => {
  const tested = literalsAfter(`\\bsection\\(\\s*'${page}',`)
  const headings = sectionsOf(page).map(({ title }) => title)
  expect(headings.length).toBeGreaterThan(3)
  expect(headings.filter((heading) => !tested.includes(heading))).toEqual([])
})

test.each(PAGES)('each command in the code blocks of %s is run by a test', (page) => {
  const starts = literalsAfter('\\.command\\(')
  const commands = sectionsOf(page).flatMap(({ blockCommands }) => blockCommands)
  expect(commands.length).toBeGreaterThan(2)
  expect(commands.filter((command) => !starts.some((start) => command.startsWith(start)))).toEqual([])
})
