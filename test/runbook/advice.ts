// Takes the commands that messages advise from the messages themselves, so that the tests run them as they are printed.

import fs from 'node:fs'
import { expect } from 'vitest'

const PACKAGES = new URL('../../packages/', import.meta.url)

const GROUPS = 'cluster|token|topic|secret|store|queue|group|scheduled|entity|reminder'
/** A command follows a quote, a colon, a pipe or a verb. `verifyCommand` and `trimCommand` build one. */
const COMMAND = new RegExp(
  `(?<=['\`]|: |\\| |use |run |with )walrus ((?:${GROUPS}) [a-z-]+|(?!${GROUPS})[a-z-]+)|\\{(verify|trim)Command\\(`,
  'g',
)

/** `file` is as in ARCHITECTURE.md: `core/log/wal/wal-check.ts` is below `packages/core/src`. */
function advisingLines(file: string): { subcommand: string; line: string }[] {
  const lines = fs.readFileSync(new URL(file.replace('/', '/src/'), PACKAGES), 'utf8').split('\n')
  return lines
    .filter((line) => /walrus |Command\(/.test(line) && !/^\s*(?:\/?\*|\/\/)/.test(line))
    .flatMap((line) => [...line.matchAll(COMMAND)].map((match) => ({ subcommand: match[1] ?? match[2], line })))
}

/** Each source file with each subcommand that its text names, as `FILE: SUBCOMMAND`. */
export function advisedCommands(): string[] {
  const files = fs.readdirSync(PACKAGES).flatMap((name) =>
    fs
      .readdirSync(new URL(`${name}/src`, PACKAGES), { recursive: true, encoding: 'utf8' })
      .filter((file) => file.endsWith('.ts'))
      .map((file) => `${name}/${file.replaceAll('\\', '/')}`),
  )
  return [...new Set(files.flatMap((file) => advisingLines(file).map(({ subcommand }) => `${file}: ${subcommand}`)))]
}

/** The words of a line of source that a message would have. */
const phrasesOf = (line: string): string[] => line.split(/\$\{[^}]*\}|["'`]/).filter((phrase) => phrase.length >= 8)

/** Returns the command that a message of `file` advises in `text`. `blanks` has the words that the reader fills in. */
export function advice(file: string, subcommand: string, text: unknown, blanks: Record<string, string> = {}): string {
  const phrases = advisingLines(file).flatMap((found) => (found.subcommand === subcommand ? phrasesOf(found.line) : []))
  const command = new RegExp(`(?<=')walrus ${subcommand}\\b[^']*|(?<!')walrus ${subcommand}\\b.*`)
  const score = (line: string): number => phrases.filter((phrase) => line.includes(phrase)).join('').length
  const lines = String(text)
    .split('\n')
    .filter((line) => command.test(line) && score(line) > 0)
  expect(lines, `${file} advises ${subcommand} in: ${text}`).not.toEqual([])
  const [printed] = command.exec(lines.sort((one, other) => score(other) - score(one))[0])!
  return printed.replace(/\b[A-Z][A-Z:]+\b/g, (blank) => blanks[blank] ?? blank)
}
