import { parseArgs } from 'node:util'
import { UsageError } from '../arguments.js'
import { HEADLINE_OPTIONS } from './headline.js'

export interface Arguments {
  headline: boolean
  only: string[]
  workloads: string[]
  rounds: number
  /** If undefined, the value is taken from the resumed results, or else from the default. */
  seconds: number | undefined
  bytesMax: number | undefined
  resume: string | undefined
  dir: string | undefined
  out: string | undefined
  render: string | undefined
  plan: boolean
  json: boolean
  list: boolean
  help: boolean
}

export const HELP = `Usage: npm run bench peers -- [options]
       npm run bench peers -- clusters [options]   compare three-node clusters; see its --help

Measures the log and its peers on the same workloads, one at a time, in interleaved rounds. Peers are first installed from
public package registries into the user's cache directory. The written records are read back and verified.

  --headline           only the README's table: the pipeline, calls, jobs, and appends of 1.5 s and at most 1024 MiB, in five rounds
  --only NAME...       only these peers, and the log itself (see --list)
  --workload NAME...   only these workloads (see --list)
  --rounds N           rounds (7)
  --plan               install missing peers, without measuring
  --resume FILE        continue these results, with their settings, until each workload has --rounds
  --seconds N          how long each run writes (5)
  --mebibytes-max N    limit on the payload written per run (4096)
  --dir PATH           measure on this directory's file system; uses a temporary subdirectory
  --out DIR            write benchmarks.md, benchmarks.json and plots there (docs/internals, for the repository's own page).
                       Until the run ends, completed rounds are saved in benchmarks.partial.json, for --resume
  --render FILE        regenerate the page from these results, without measuring
  --json               print the results on standard output and nothing else
  --list               list the peers and workloads
  --help               this text
`

const MEBIBYTE = 2 ** 20
const ROUNDS = 7

export function parseArguments(words: readonly string[], names: { peers: string[]; workloads: string[] }): Arguments {
  const values = parse(words.includes('--headline') ? [...HEADLINE_OPTIONS, ...words] : words)
  const only = listed(values.only)
  const workloads = listed(values.workload)
  requireKnown('peer', only, names.peers)
  requireKnown('workload', workloads, names.workloads)
  return {
    headline: values.headline,
    only,
    workloads,
    rounds: positive('rounds', values.rounds, true) ?? ROUNDS,
    seconds: positive('seconds', values.seconds),
    bytesMax: inBytes(positive('mebibytes-max', values['mebibytes-max'])),
    resume: values.resume,
    dir: values.dir,
    out: values.out,
    render: values.render,
    plan: values.plan,
    json: values.json,
    list: values.list,
    help: values.help,
  }
}

const OPTIONS = {
  headline: { type: 'boolean', default: false },
  only: { type: 'string', multiple: true },
  workload: { type: 'string', multiple: true },
  rounds: { type: 'string' },
  seconds: { type: 'string' },
  'mebibytes-max': { type: 'string' },
  resume: { type: 'string' },
  plan: { type: 'boolean', default: false },
  dir: { type: 'string' },
  out: { type: 'string' },
  render: { type: 'string' },
  json: { type: 'boolean', default: false },
  list: { type: 'boolean', default: false },
  help: { type: 'boolean', default: false },
} as const

/** Expands `--only a b` to `--only a --only b`, and likewise `--workload`. */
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
    if (!known.includes(name)) throw new UsageError(`unknown ${what} '${name}'; choose from: ${known.join(', ')}`)
}

const inBytes = (mebibytes: number | undefined): number | undefined => mebibytes && mebibytes * MEBIBYTE

function positive(name: string, text: string | undefined, isInteger = false): number | undefined {
  if (text === undefined) return undefined
  const value = Number(text)
  if (value > 0 && Number.isFinite(value) && (!isInteger || Number.isInteger(value))) return value
  throw new UsageError(`--${name} must be a positive ${isInteger ? 'integer' : 'number'}; got "${text}"`)
}
