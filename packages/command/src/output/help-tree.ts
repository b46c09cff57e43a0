// Lays out `walrus --help`: all commands and their subcommands as one tree, in sections.

import { assert, maxOf } from '@walrus-log/core'
import type { Command, Help } from 'commander'

/** These lines are not indented, so that scripts do not mistake them for commands. */
const TEXT_PROTOCOL = `Text protocol of the original Walrus (for compatibility; clusters only)
'get' consumes an entry for every client. To look at records, use 'read'.`

const SECTIONS: Record<string, readonly string[]> = {
  Records: ['ingest', 'read', 'stats', 'trim', 'kafka'],
  'On call': ['console', 'find', 'queue', 'dead-letters', 'redrive', 'discard', 'reminder', 'scheduled'],
  Administration: ['topic', 'group', 'entity'],
  'Files and backups': ['verify', 'dump', 'backup', 'restore', 'store'],
  Clusters: ['serve', 'cluster', 'secret', 'token'],
  Shortcuts: ['topics', 'delete'],
  [TEXT_PROTOCOL]: ['register', 'put', 'get', 'state', 'metrics', 'repl'],
}

interface Row {
  term: string
  description: string
}

/** The `formatHelp` of the top-level command. */
export function formatHelpTree(program: Command, help: Help): string {
  const listed = Object.values(SECTIONS).flat()
  for (const command of program.commands) assert(listed.includes(command.name()), 'each command has a section')
  const options = help
    .visibleOptions(program)
    .map((option) => ({ term: help.optionTerm(option), description: help.optionDescription(option) }))
  const sections = Object.entries(SECTIONS).map(([title, names]) => ({
    title,
    rows: names.flatMap((name) => program.commands.filter((command) => command.name() === name).flatMap(rowsOf)),
  }))
  const width = maxOf([...options, ...sections.flatMap(({ rows }) => rows)].map(({ term }) => term.length))
  const block = (title: string, rows: Row[]): string =>
    [title, ...rows.map(({ term, description }) => help.formatItem(term, width, description, help))].join('\n')
  // Scripts parse commander's default layout, so keep it: the commands come last, under one heading, indented by two spaces.
  return `${[
    `Usage: ${help.commandUsage(program)}`,
    program.description(),
    block('Options:', options),
    'Commands:',
    ...sections.filter(({ rows }) => rows.length > 0).map(({ title, rows }) => block(title, rows)),
    'Every command has its own --help.',
  ].join('\n\n')}\n`
}

/** A description is cut at its first semicolon. The rest appears only in the command's own help. */
function rowsOf(command: Command): Row[] {
  const below = command.commands.flatMap(rowsOf).map((row) => ({ ...row, term: `  ${row.term}` }))
  return [{ term: command.name(), description: command.summary() || command.description().split(';')[0] }, ...below]
}
