// `walrus queue`: shows queues and their jobs, and cancels, retries, removes, pauses and clears them.

import type { InputOf } from '@walrus-log/console/internal/operations/table.js'
import { Argument, type Command, InvalidArgumentError, Option } from 'commander'
import type { CommandAction } from '../action.js'
import type { CommandContext, CommonOptions } from '../context.js'
import { EXIT_FAILED, EXIT_OK } from '../exit-code.js'
import { locationOf, type OpenLogOptions } from '../log/open-log.js'
import { perform } from '../log/perform.js'
import { placeFlags } from '../options/hints.js'
import { countFrom, parseCount } from '../options/option-values.js'
import { count, counted } from '../output/numbers.js'
import { printable, UNLIMITED_LENGTH } from '../output/record-text.js'
import { failuresLines, jobLine, jobLines, queueLines, queuesLines, STATES } from './queue-text.js'

interface Options extends CommonOptions {
  limit?: number
  tenant?: string
  after?: number
  full?: boolean
  all?: boolean
  delayed?: boolean
  group?: string
  error?: string
}

/** What a subcommand prints. */
interface Answer {
  json: object
  lines: string[]
  /** For standard error, also with `--json`. */
  notes?: string[]
  isFailed?: boolean
}

const CLEARABLE = STATES.filter((state) => state !== 'running')
const ID_HELP = "the job's id; if it begins with a dash, put it last, after --"

export function addQueue(program: Command, context: CommandContext, action: CommandAction): Command {
  const { stdout, stderr } = context
  const parent = program
    .command('queue')
    .description('show queues and their jobs; cancel, retry, remove, pause and clear')
  const opening = { stderr }
  /** `run` gets the operands in order. */
  const add = (
    name: string,
    description: string,
    operands: Argument[],
    run: (options: Options, ...operands: string[]) => Promise<Answer>,
  ): Command => {
    const command = parent.command(name).description(description).option('--json', 'print one JSON object')
    for (const operand of operands) command.addArgument(operand)
    return command.action(() =>
      action(async () => {
        const options = command.opts<Options>()
        const { json, lines, notes = [], isFailed } = await run(options, ...command.processedArgs)
        if (options.json) stdout.line(JSON.stringify({ dir: locationOf(options), ...json }))
        else for (const line of lines) stdout.line(line)
        for (const note of notes) stderr.line(printable(note))
        return isFailed ? EXIT_FAILED : EXIT_OK
      }),
    )
  }
  const QUEUE = new Argument('<queue>')
  const JOB = [QUEUE, new Argument('<id>', ID_HELP)]

  add('list', 'list the queues, with their jobs by state', [], async (options) => {
    const { queues, failures } = await perform('queues', {}, options, opening)
    const none = failures.length > 0 ? [] : [`There are no queues in ${locationOf(options)}`]
    return {
      json: { queues, failures },
      lines: queues.length > 0 ? queuesLines(queues, stdout) : none,
      notes: failures.map(({ queue, error }) => `${queue} is not listed: ${error}`),
      isFailed: failures.some(({ code }) => code !== 'FORBIDDEN'),
    }
  })
  add('describe', "show a queue's counts, limits, workers and oldest running job", [QUEUE], async (options, queue) => {
    const description = await perform('queue', { queue }, options, opening)
    return { json: description, lines: queueLines(description, stdout) }
  })
  const listed = [QUEUE, new Argument('<state>').choices(STATES)]
  add('jobs', "list a queue's jobs in one state", listed, async (options, queue, state) => {
    const { limit, tenant, error, group, after, full, json } = options
    const { pattern, variants } = (group === undefined ? undefined : await groupNamed(queue, options, opening)) ?? {}
    if (group !== undefined && pattern === undefined) return failed({ queue, group }, noMatch(queue, options))
    const lengthMax = full || json ? UNLIMITED_LENGTH : undefined
    const input = { queue, state, limit, tenant, error, pattern, variants, after, lengthMax } as InputOf<'jobPage'>
    const { count: all, jobs, next } = await perform('jobPage', input, options, opening)
    const listed = all === undefined ? `${state[0].toUpperCase()}${state.slice(1)} jobs` : counted(all, `${state} job`)
    const more = `Only ${count(jobs.length)} are shown; raise --limit, or get the next page with --after ${next}`
    return {
      json: { queue, state, tenant, count: all, jobs, next },
      lines: [`${listed}${ofTenant(options)} in ${queue}`, ...jobs.map((job) => jobLine(job, stdout, full))],
      notes: json || next === undefined ? [] : [more],
    }
  })
    .option('--tenant <name>', 'only those of this tenant')
    .addOption(groupOption())
    .option('--error <text>', 'only those whose error contains this', parseSearched)
    .option('--limit <number>', 'show at most this many', countFrom(0, 10_000), 100)
    .option('--after <number>', 'continue a list where it has ended', parseCount)
    .option('--full', 'show whole errors and inputs, instead of one short line for each job')
  add('failures', "group a queue's failed jobs by error", [QUEUE], async (options, queue) => {
    const { tenant, limit, json } = options
    const failures = await perform('failures', { queue, tenant }, options, opening)
    const all = failures.count
    // A tenant's name is left out of the command, because no quoting is safe in every shell.
    const flags = `${tenant === undefined ? '' : ' --tenant TENANT'}${placeFlags(options)}`
    const hint = `Fix the cause, then run 'walrus queue retry ${queue} --group GROUP${flags}', or use --all`
    return {
      json: { queue, tenant, ...failures, groups: failures.groups.map(({ variants: _variants, ...group }) => group) },
      lines: [
        `${counted(all, 'failed job')}${ofTenant(options)} in ${queue}`,
        ...failuresLines(failures, limit!, stdout),
      ],
      notes: json || all === 0 ? [] : [hint],
    }
  })
    .option('--tenant <name>', 'only those of this tenant')
    .option('--limit <number>', 'show at most this many groups; --json has them all', parseCount, 10)
  add('get', 'show a job, with its input, progress, saved state, result and error', JOB, async (options, queue, id) => {
    const job = await perform('job', { queue, id, lengthMax: UNLIMITED_LENGTH }, options, opening)
    if (job !== null) return { json: { queue, job }, lines: jobLines(job, options) }
    return failed({ queue, job }, `${queue} has no job ${id}; it may have expired, or been removed`)
  })
  add(
    'cancel',
    'cancel a job; a running one is cancelled once its handler has ended',
    JOB,
    async (options, queue, id) => {
      const json = { queue, id, ...(await perform('cancelJob', { queue, id }, options, opening)) }
      if (json.cancelled) return { json, lines: [printable(`Cancelled job ${id} of ${queue}`)] }
      return failed(json, `${queue} has no unfinished job ${id}`)
    },
  )
  const runNow = async (options: Options, queue: string, id: string): Promise<Answer> => {
    const json = { queue, id, ...(await perform('retryDelayedJob', { queue, id }, options, opening)) }
    if (json.retried) return { json, lines: [printable(`Job ${id} of ${queue} is due now`)] }
    return failed(json, `${queue} has no delayed job ${id}`)
  }
  add('run', "make a delayed job due now; the same as 'retry --delayed' with an id", JOB, runNow)
  const retried = [QUEUE, new Argument('[id]', ID_HELP)]
  const retry = add(
    'retry',
    'give one job, or many failed jobs, all their attempts again, or end the delays of delayed ones',
    retried,
    async (options, queue, id?: string) => {
      if (
        (id !== undefined) ===
        Boolean(options.all || (options.group ?? options.error ?? options.tenant) !== undefined)
      )
        retry.error(
          `error: name one job by its id, or choose ${options.delayed ? 'delayed jobs with --all' : 'failed jobs with --all, --group'}, --error or --tenant`,
        )
      if (id === undefined) return retryMany(queue, options, opening)
      if (options.delayed) return runNow(options, queue, id)
      const json = { queue, id, ...(await perform('retryJob', { queue, id }, options, opening)) }
      if (json.retried) return { json, lines: [printable(`Job ${id} of ${queue} is waiting again`)] }
      return failed(json, `${queue} has no failed or cancelled job ${id}; for a delayed one, add --delayed`)
    },
  )
    .addOption(new Option('--all', 'all failed jobs').conflicts(['group', 'error']))
    .addOption(
      new Option(
        '--delayed',
        'make delayed jobs due now instead; without an id, only suspects and those with a failed attempt',
      ).conflicts('group'),
    )
    .addOption(groupOption())
    .option(
      '--error <text>',
      "only those whose error contains this; the subcommand 'jobs' previews them",
      parseSearched,
    )
    .option('--tenant <name>', 'only those of this tenant')
  add(
    'remove',
    'remove a job in any state, and free its id; a running one is cancelled first',
    JOB,
    async (options, queue, id) => {
      const json = { queue, id, ...(await perform('removeJob', { queue, id }, options, opening)) }
      if (json.removed) return { json, lines: [printable(`Removed job ${id} of ${queue}`)] }
      return failed(json, `${queue} has no job ${id}`)
    },
  )
  for (const [name, isPaused, description] of [
    ['pause', true, 'start no more jobs of a queue, also across restarts; running jobs continue'],
    ['resume', false, 'resume a paused queue'],
  ] as const) {
    add(name, description, [QUEUE], async (options, queue) => ({
      json: { queue, ...(await perform('pauseQueue', { queue, isPaused }, options, opening)) },
      lines: [`Queue ${queue} is ${name}d`],
    }))
  }
  const cleared = [QUEUE, new Argument('<state>').choices(CLEARABLE)]
  add(
    'clear',
    "remove a queue's jobs in one state; does not ask for confirmation",
    cleared,
    async (options, queue, state) => {
      const result = await perform('clearQueue', { queue, state } as InputOf<'clearQueue'>, options, opening)
      return {
        json: { queue, state, ...result },
        lines: [`Cleared ${counted(result.cleared, `${state} job`)} of ${queue}`],
      }
    },
  )
  return parent
}

/** Finding no job is a failure, except with `--all`, because the choice may be mistyped. */
async function retryMany(queue: string, options: Options, opening: OpenLogOptions): Promise<Answer> {
  const { group, error, tenant } = options
  let retried = 0
  const name = options.delayed ? 'retryDelayedJobs' : 'retryAllJobs'
  if (group === undefined) ({ retried } = await perform(name, { queue, error, tenant }, options, opening))
  else {
    const named = await groupNamed(queue, options, opening)
    if (named !== undefined) ({ retried } = await perform('retryJobs', { queue, tenant, ...named }, options, opening))
  }
  const json = { queue, tenant, group, error, retried }
  if (retried === 0 && !options.all) return failed(json, noMatch(queue, options))
  return { json, lines: [`Retried ${counted(retried, chosenOf(options))}${ofTenant(options)} in ${queue}`] }
}

const groupOption = (): Option =>
  new Option('--group <group>', "only those in this group, as the subcommand 'failures' names it").conflicts('error')

/** Resolves to undefined if no failed job is in `options.group`. */
async function groupNamed(
  queue: string,
  options: Options,
  opening: OpenLogOptions,
): Promise<{ pattern: string; variants: number[] | undefined; end: number; countedAt: number } | undefined> {
  const { groups, end, countedAt } = await perform('failures', { queue, tenant: options.tenant }, options, opening)
  const named = groups.find(({ key }) => key === options.group)
  return named && { pattern: named.pattern, variants: named.variants, end, countedAt }
}

const chosenOf = ({ delayed }: Options): string => (delayed ? 'delayed job' : 'failed job')

const noMatch = (queue: string, options: Options): string =>
  `no ${chosenOf(options)}${ofTenant(options)} in ${queue} matches${options.error?.includes('…') ? '; for a group, use --group' : ''}`

/** An unset shell variable must not select every job. */
function parseSearched(text: string): string {
  if (text === '')
    throw new InvalidArgumentError('Expected some text. For every failed job, omit the option, or retry with --all.')
  return text
}

const ofTenant = ({ tenant }: Options): string => (tenant === undefined ? '' : printable(` of tenant ${tenant}`))

const failed = (json: object, why: string): Answer => ({ json, lines: [], notes: [why], isFailed: true })
