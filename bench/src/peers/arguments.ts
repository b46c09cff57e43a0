import { parseArgs } from 'node:util'
import { UsageError } from '../arguments.js'
import { STEADY_MINUTES } from './workload.js'

export interface Arguments {
  only: string[]
  workloads: string[]
  rounds: number
  /** Undefined: as in the results that are gone on with, or the usual. */
  seconds: number | undefined
  bytesMax: number | undefined
  /** Infinity without a limit. */
  minutes: number
  steadyMinutes: number
  resume: string | undefined
  anew: boolean
  dir: string | undefined
  out: string | undefined
  render: string | undefined
  countSyncs: boolean
  plan: boolean
  json: boolean
  list: boolean
  help: boolean
}

export const HELP = `Usage: npm run bench:peers -- [options]
       npm run bench:peers -- clusters [options]   clusters of three processes; see its --help
       npm run bench:peers -- start [options]      from the start of a process to its first durable write; see its --help

Measures the log and its peers on the same work, in interleaved rounds, one at a time. What a peer needs is set up first,
by public package clients, and kept in the user's cache directory. Each result is read back and compared.

  --only NAME...       only these peers, and the log itself (see --list)
  --workload NAME...   only these workloads (see --list)
  --rounds N           rounds (7)
  --minutes N          end within that, set-up included: whole rounds, first of what has an aim
  --steady-minutes N   how long the workload 'steady' lasts, for each peer that can do it (60)
  --plan               set up what is missing, say how long the rounds will take, and measure nothing
  --resume FILE        go on with these results until each workload has --rounds; its settings are taken over
  --anew               with --resume and --workload: these workloads' earlier rounds are forgotten, as behind a change
                       of the log that makes them another's
  --seconds N          how long each run writes (5)
  --mebibytes-max N    a run writes no more payload than that, whatever the time (4096)
  --dir PATH           measure on this directory's file system; a new directory is made in it and deleted afterwards
  --out DIR            write benchmarks.md, benchmarks.json and plots there (docs/internals, for the repository's own page).
                       Until all is there, whole rounds are kept in benchmarks.partial.json, for --resume
  --render FILE        measure nothing: write the page of these results anew
  --count-syncs        one more run each under strace: how many calls sync how many acknowledged records
  --json               print the results on standard output and nothing else
  --list               names of peers and workloads
  --help               this text
`

const MEBIBYTE = 2 ** 20
const ROUNDS = 7

export function parseArguments(words: readonly string[], names: { peers: string[]; workloads: string[] }): Arguments {
  const values = parse(words)
  const only = listed(values.only)
  const workloads = listed(values.workload)
  requireKnown('peer', only, names.peers)
  requireKnown('workload', workloads, names.workloads)
  if (values.anew && (values.resume === undefined || workloads.length === 0))
    throw new UsageError('--anew needs --resume, and --workload with what to measure anew')
  return {
    only,
    workloads,
    rounds: positive('rounds', values.rounds, true) ?? ROUNDS,
    seconds: positive('seconds', values.seconds),
    bytesMax: inBytes(positive('mebibytes-max', values['mebibytes-max'])),
    minutes: positive('minutes', values.minutes) ?? Number.POSITIVE_INFINITY,
    steadyMinutes: positive('steady-minutes', values['steady-minutes']) ?? STEADY_MINUTES,
    resume: values.resume,
    anew: values.anew,
    dir: values.dir,
    out: values.out,
    render: values.render,
    countSyncs: values['count-syncs'],
    plan: values.plan,
    json: values.json,
    list: values.list,
    help: values.help,
  }
}

const OPTIONS = {
  only: { type: 'string', multiple: true },
  workload: { type: 'string', multiple: true },
  rounds: { type: 'string' },
  seconds: { type: 'string' },
  'mebibytes-max': { type: 'string' },
  minutes: { type: 'string' },
  'steady-minutes': { type: 'string' },
  resume: { type: 'string' },
  anew: { type: 'boolean', default: false },
  plan: { type: 'boolean', default: false },
  dir: { type: 'string' },
  out: { type: 'string' },
  render: { type: 'string' },
  'count-syncs': { type: 'boolean', default: false },
  json: { type: 'boolean', default: false },
  list: { type: 'boolean', default: false },
  help: { type: 'boolean', default: false },
} as const

/** `--only a b` is two names: what follows without dashes belongs to the option before it. */
export function repeatOptions(words: readonly string[]): string[] {
  const repeated: string[] = []
  let option: string | undefined
  let isFirst = false
  for (const word of words) {
    if (word.startsWith('-')) {
      option = word === '--only' || word === '--workload' ? word : undefined
      isFirst = true
      repeated.push(word)
    } else {
      if (option !== undefined && !isFirst) repeated.push(option)
      isFirst = false
      repeated.push(word)
    }
  }
  return repeated
}

function parse(words: readonly string[]) {
  try {
    return parseArgs({ args: repeatOptions(words), options: OPTIONS }).values
  } catch (error) {
    throw new UsageError((error as Error).message)
  }
}

const listed = (values: readonly string[] | undefined): string[] => (values ?? []).flatMap((value) => value.split(','))

function requireKnown(what: string, given: readonly string[], known: readonly string[]): void {
  for (const name of given)
    if (!known.includes(name)) throw new UsageError(`no ${what} is called '${name}'; there are: ${known.join(', ')}`)
}

const inBytes = (mebibytes: number | undefined): number | undefined => mebibytes && mebibytes * MEBIBYTE

function positive(name: string, text: string | undefined, isWhole = false): number | undefined {
  if (text === undefined) return undefined
  const value = Number(text)
  if (value > 0 && Number.isFinite(value) && (!isWhole || Number.isInteger(value))) return value
  throw new UsageError(`--${name} is a ${isWhole ? 'whole ' : ''}number above zero, '${text}' was given`)
}
