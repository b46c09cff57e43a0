import { parseArgs } from 'node:util'

export interface Arguments {
  only: string[]
  rounds: number
  scale: number
  /** How long to wait for a quiet machine, in seconds. */
  patience: number
  dir: string | undefined
  json: boolean
  list: boolean
  help: boolean
  /** The case to profile. */
  profile: string | undefined
}

/** A mistake on the command line, printed without a stack trace. */
export class UsageError extends Error {}

export const HELP = `Usage: npm run bench -- [options]

Measures the log and the actors against baselines in interleaved rounds, and prints the figures as ratios.

  --only NAME...    only these cases (see --list)
  --rounds N        rounds per case (5; with --quick 3)
  --scale X         multiplies the amount of data (1; with --quick 0.3)
  --quick           run everything in about six minutes, with shorter runs and wider spreads
  --patience S      spend up to S seconds waiting for a quiet machine, and repeating measurements that other
                    processes disturbed (0)
  --dir PATH        measure on this directory's file system; uses a temporary subdirectory
  --json            print {"figures": [...]} on standard output and nothing else
  --profile NAME    run one round of one case with twice the data, and print each thread's CPU profile
  --list            list the cases
  --help            this text
`

const QUICK = { rounds: 3, scale: 0.3 }
const FULL = { rounds: 5, scale: 1 }
/** The settings for profiling. They make the run long enough that thread startup is a small part of the profile. */
const PROFILE = { rounds: 1, scale: 2 }

export function parseArguments(words: readonly string[], caseNames: readonly string[]): Arguments {
  const { values, positionals } = parse(words)
  const preset = values.profile !== undefined ? PROFILE : values.quick ? QUICK : FULL
  // In `--only a b`, the parser treats `b` as a positional argument.
  const only = [...(values.only ?? []), ...positionals].flatMap((name) => name.split(','))
  if (positionals.length > 0 && values.only === undefined)
    throw new UsageError(`unexpected argument '${positionals[0]}'; select cases with --only`)
  const profile = values.profile
  for (const name of profile === undefined ? only : [...only, profile]) {
    if (!caseNames.includes(name)) throw new UsageError(`unknown case '${name}'; choose from: ${caseNames.join(', ')}`)
  }
  return {
    only: profile === undefined ? only : [profile],
    rounds: positive('rounds', values.rounds, preset.rounds, true),
    scale: positive('scale', values.scale, preset.scale, false),
    patience: values.patience === undefined ? 0 : positive('patience', values.patience, 0, false),
    dir: values.dir,
    json: values.json,
    list: values.list,
    help: values.help,
    profile,
  }
}

function parse(words: readonly string[]) {
  try {
    return parseArgs({
      args: [...words],
      allowPositionals: true,
      options: {
        only: { type: 'string', multiple: true },
        rounds: { type: 'string' },
        scale: { type: 'string' },
        quick: { type: 'boolean', default: false },
        patience: { type: 'string' },
        dir: { type: 'string' },
        json: { type: 'boolean', default: false },
        profile: { type: 'string' },
        list: { type: 'boolean', default: false },
        help: { type: 'boolean', default: false },
      },
    })
  } catch (error) {
    throw new UsageError((error as Error).message)
  }
}

function positive(name: string, text: string | undefined, preset: number, isInteger: boolean): number {
  if (text === undefined) return preset
  const value = Number(text)
  if (value > 0 && Number.isFinite(value) && (!isInteger || Number.isInteger(value))) return value
  throw new UsageError(`--${name} must be a positive ${isInteger ? 'integer' : 'number'}; got "${text}"`)
}
