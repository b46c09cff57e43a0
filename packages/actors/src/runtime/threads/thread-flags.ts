// Decides which of the process's flags a new thread gets, from the command line and from `NODE_OPTIONS`.

import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'

/**
 * What a thread runs.
 *
 * - `package`: this package's code, and at most a `fileSystem` module. It gets no preloads, because one that opens a port would fail there. It also gets no limits of
 *   the permission model, which disables `fdatasync`.
 * - `actors`: the application's actors. Their modules load as in the main thread, within the same permissions.
 * - `scans`: the same, but without the preloads of the command line.
 */
export type ThreadCode = 'package' | 'actors' | 'scans'

/** Options of a `Worker`, or of a pool of piscina. */
export interface ThreadFlags {
  execArgv: string[]
  env?: Record<string, string>
}

type Process = Pick<NodeJS.Process, 'execArgv' | 'env'>

/** A flag, with its value if that is a separate argument. */
type Flag = [name: string, value?: string]

const PRELOAD = /^(--import|--require|-r|--(experimental[-_])?loader)(=|$)/
const PERMISSION = /^--((experimental-)?permission$|allow-(fs|child|worker|addons|wasi|net|inspector|ffi))/
const LOADING =
  /^(-C|--conditions|--(no-)?(experimental-)?(strip|transform)-types|--enable-source-maps|--preserve-symlinks|--no-warnings)(=|$)/
/** `Worker` throws if its own `NODE_OPTIONS` has a flag of the whole process. These are the others that affect the package's threads. */
const PER_THREAD =
  /^--((no-)?network-family-autoselection|dns-result-order|tls-m(in|ax)-v|use-env-proxy|disable-warning|no-deprecation)/
/** Without these preloads, a project that uses Yarn's Plug'n'Play finds no dependency. */
const YARN_PNP = /\.pnp\.(c?js|loader\.mjs)"?$/
/** One argument in `NODE_OPTIONS`, where double quotes protect spaces. */
const ARGUMENT = /(?:"(?:\\.|[^"\\])*"|[^ "])+/g

export function threadFlags(code: ThreadCode, { execArgv, env }: Process = process): ThreadFlags {
  if (code !== 'package') {
    const kinds = code === 'actors' ? [PERMISSION, LOADING, PRELOAD] : [PERMISSION, LOADING]
    return {
      execArgv: argumentsOf(
        flagsOf(execArgv)
          .filter((flag) => isAny(flag, kinds))
          .map(withAbsolutePath),
      ),
    }
  }
  const flags = nodeOptionsOf(env)
  const isUnwanted = (flag: Flag): boolean => isAny(flag, [PRELOAD, PERMISSION]) && !isOfYarn(flag)
  if (env['WALRUS_PRELOAD_THREADS'] === '1' || !flags.some(isUnwanted)) return { execArgv: [] }
  const kept = flags.filter((flag) => isAny(flag, [LOADING, PER_THREAD]) || isOfYarn(flag))
  const own: Record<string, string> = { ...env, NODE_OPTIONS: argumentsOf(kept).join(' ') }
  // Only some versions of Node accept this flag in a thread.
  if (flags.some(([name]) => name === '--use-system-ca')) own['NODE_USE_SYSTEM_CA'] = '1'
  return { execArgv: [], env: own }
}

/** Whether this thread ran a preload, which may have registered module hooks. */
export function hasPreloads(): boolean {
  return [...flagsOf(process.execArgv), ...nodeOptionsOf(process.env)].some((flag) => isAny(flag, [PRELOAD]))
}

/** The process may change its directory later. A relative preload would then not be found. */
const startDirectory = cwdOrNone()

function cwdOrNone(): string | undefined {
  try {
    return process.cwd()
  } catch {
    // It was deleted.
    return undefined
  }
}

function withAbsolutePath(flag: Flag): Flag {
  const [, name, path] = /^([^=]+)=(\.\.?\/.*)$/s.exec(flag.join('=')) ?? []
  if (startDirectory === undefined || path === undefined || !isAny(flag, [PRELOAD])) return flag
  const file = resolve(startDirectory, path)
  return [name, /^(-r|--require)$/.test(name) ? file : pathToFileURL(file).href]
}

function flagsOf(args: readonly string[]): Flag[] {
  const flags: Flag[] = []
  for (const argument of args) {
    if (/^"?-/.test(argument)) flags.push([argument])
    else flags.at(-1)?.push(argument)
  }
  return flags
}

const nodeOptionsOf = (env: Process['env']): Flag[] => flagsOf(env['NODE_OPTIONS']?.match(ARGUMENT) ?? [])
const argumentsOf = (flags: Flag[]): string[] => flags.flat() as string[]
const isAny = ([name]: Flag, kinds: RegExp[]): boolean => kinds.some((kind) => kind.test(name.replace(/^"/, '')))
const isOfYarn = (flag: Flag): boolean => isAny(flag, [PRELOAD]) && YARN_PNP.test(flag.at(-1)!)
