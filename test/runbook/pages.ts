// Reads the operating manual, so that the tests run its commands as they are written.

import fs from 'node:fs'

const CODE_BLOCK = /^ *```sh\n(.*?)^ *```/gms

/** A section of a page, or a row or a list item of the runbook. */
export class Passage {
  constructor(
    readonly title: string,
    readonly text: string,
  ) {}

  /** The lines of its code blocks, without their comments. */
  get blockCommands(): string[] {
    const lines = [...this.text.matchAll(CODE_BLOCK)].flatMap(([, block]) => block.split('\n'))
    return lines.map((line) => line.replace(/ #.*/, '').trim()).filter((line) => line !== '')
  }

  get inlineCode(): string[] {
    return [...this.text.replace(CODE_BLOCK, '').matchAll(/`([^`]+)`/g)].map(([, code]) => code)
  }

  /** Returns the command, inline or in a code block, that equals `start`, or else the only one that begins with `start`. */
  command(start: string): string {
    const found = new Set([...this.blockCommands, ...this.inlineCode].filter((line) => line.startsWith(start)))
    if (found.has(start)) return start
    if (found.size !== 1) throw new Error(`"${this.title}" has ${found.size} commands that begin with "${start}"`)
    return [...found][0]
  }
}

const textOf = (page: string): string =>
  fs.readFileSync(new URL(`../../docs/operating/${page}`, import.meta.url), 'utf8')

/** Each section ends at the next heading of any level. */
export function sectionsOf(page: string): Passage[] {
  const parts = textOf(page).split(/^##+ /m).slice(1)
  return parts.map((part) => new Passage(part.slice(0, part.indexOf('\n')), part))
}

/** The sections that say what to do. The others on the page about a full disk only describe. */
export const remediesOf = (page: string): Passage[] =>
  sectionsOf(page).filter(({ title }) => page !== 'full-disk.md' || title.startsWith('Free space'))

/** The rows of the runbook's tables of actions, with their symptoms as titles, and the items of the remedies' lists of alternatives. */
export function rows(): Passage[] {
  const text = [textOf('runbook.md'), ...remediesOf('full-disk.md').map((remedy) => remedy.text)].join('\n')
  const tables = [...text.matchAll(/ \| Action \|\n.*\n((?:\|.*\n)+)/g)].map(([, body]) => body).join('')
  return [
    ...[...tables.matchAll(/^\| (.+?) \| (.+) \|$/gm)].map(([, symptom, action]) => new Passage(symptom, action)),
    ...[...text.matchAll(/^ *- (.+)$/gm)].map(([, item]) => new Passage(item, item)),
  ]
}

export function section(page: string, heading: string): Passage {
  const found = sectionsOf(page).find(({ title }) => title === heading)
  if (found === undefined) throw new Error(`${page} has no section "${heading}"`)
  return found
}

/** The row whose symptom begins with `start`. */
export function row(start: string): Passage {
  const found = rows().filter(({ title }) => title.startsWith(start))
  if (found.length !== 1) throw new Error(`the runbook has ${found.length} rows that begin with "${start}"`)
  return found[0]
}
