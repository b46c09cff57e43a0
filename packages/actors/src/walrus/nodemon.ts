// Recognizes the tools that restart a program after each edit. Loaded only in a process that one of them may have started.
//
// nodemon restarts it when any `.json` file changes, and each start must write `history.json`.

import { readFileSync } from 'node:fs'
import { homedir } from 'node:os'
import path from 'node:path'
import { processWarning } from '@walrus-log/core'

type Setting = 'ignore' | 'watch' | 'ext'
type Settings = Partial<Record<Setting, string | string[]>>

const NODEMON = /(^|[\\/])nodemon(\.js)?$/
const TSX = /(^|[\\/])tsx([\\/]dist[\\/]cli\.[cm]js)?$/
/** Shells, npm and tsx may run between nodemon and this process. */
const ANCESTORS_MAX = 6

/** Whether `tsx watch` or nodemon restarts this process. */
export const IS_WATCHED: boolean =
  argumentsOf(NODEMON) !== undefined || argumentsOf(TSX)?.some((arg) => /^(--)?watch$/.test(arg)) === true

export function maybeWarnOfNodemon(directory: string): void {
  const args = argumentsOf(NODEMON)
  if (args === undefined || !isWatched(directory, args, process.cwd())) return
  const folder = `${path.relative('', path.dirname(directory)) || path.basename(directory)}/`.replaceAll('\\', '/')
  processWarning(
    `nodemon watches the .json files of the log in ${folder}, so it will restart this program again and again; add "nodemonConfig": { "ignore": ["${folder}"] } to package.json, or that "ignore" to nodemon.json if you have one`,
    'WALRUS_NODEMON',
  )
}

/** Whether nodemon, started in `cwd` with `args`, watches `directory`. Patterns are only roughly understood, and doubt counts as no. */
export function isWatched(directory: string, args: readonly string[], cwd: string): boolean {
  const valuesOf = (...flags: string[]): string[] => args.filter((_, at) => flags.includes(args[at - 1]))
  const [file = 'nodemon.json'] = valuesOf('--config')
  const settings: Settings = {
    ...readJson(path.join(homedir(), 'nodemon.json')),
    ...(readJson(path.resolve(cwd, file)) ?? readJson(path.join(cwd, 'package.json'))?.nodemonConfig),
  }
  const setting = (name: Setting, otherwise: string[]): string[] => {
    const given = valuesOf(`--${name}`, `-${name[0]}`)
    return given.length > 0 ? given : [settings[name] ?? otherwise].flat().map(String)
  }
  const names = path.relative(cwd, directory).split(path.sep)
  const isIgnored = (pattern: string): boolean =>
    /\*\.\W*json/.test(pattern) || pattern.split(/[\\/]/).some((name) => names.includes(name))
  // nodemon skips hidden folders. This also excludes a directory outside `folder`, whose path begins with `..`.
  const isBelow = (folder: string): boolean => {
    const relative = path.relative(path.resolve(cwd, folder), directory)
    return !path.isAbsolute(relative) && !/(^|[\\/])(\.|node_modules)/.test(relative)
  }
  return (
    setting('ext', ['json']).some((extensions) => /\bjson\b/.test(extensions)) &&
    setting('watch', ['.']).some(isBelow) &&
    !setting('ignore', []).some(isIgnored)
  )
}

/** The arguments of the tool, if it has started this process. */
function argumentsOf(tool: RegExp): string[] | undefined {
  return process.platform === 'linux' ? argumentsOfAncestor(tool) : argumentsInEnvironment(tool)
}

function argumentsOfAncestor(tool: RegExp): string[] | undefined {
  let pid = String(process.ppid)
  for (let level = 0; level < ANCESTORS_MAX; level++) {
    const args = readText(`/proc/${pid}/cmdline`).split('\0').slice(1)
    if (tool.test(args.find((arg) => !arg.startsWith('-')) ?? '')) return args
    pid = /^PPid:\s*(\d+)/m.exec(readText(`/proc/${pid}/status`))?.[1] ?? '0'
  }
  return undefined
}

/** Only a package's script shows the arguments. A shell sets `_` to the program that it has started. */
function argumentsInEnvironment(tool: RegExp): string[] | undefined {
  const args = (process.env['npm_lifecycle_script'] ?? process.env['_'] ?? '').split(/[\s"']+/)
  return args.some((arg) => tool.test(arg)) ? args : undefined
}

function readText(file: string): string {
  try {
    return readFileSync(file, 'utf8')
  } catch {
    return ''
  }
}

function readJson(file: string): (Settings & { nodemonConfig?: Settings }) | undefined {
  try {
    return JSON.parse(readText(file).trim())
  } catch {
    return undefined
  }
}
