// `walrus queue`: shows queues and their jobs, and cancels, retries, pauses and clears them.

import type { InputOf } from '@walrus-log/console/internal/operations/table.js'
import { Argument, type Command } from 'commander'
import type { CommandAction } from '../action.js'
import type { CommandContext, CommonOptions } from '../context.js'
import { EXIT_FAILED, EXIT_OK } from '../exit-code.js'
import { locationOf } from '../log/open-log.js'
import { perform } from '../log/perform.js'
import { countFrom } from '../options/option-values.js'
import { count, counted } from '../output/numbers.js'
import { printable, UNLIMITED_LENGTH } from '../output/record-text.js'
import { jobLine, jobLines, queueLines, queuesLines, STATES } from './queue-text.js'

type Options = CommonOptions & { limit?: number }

/** What a subcommand prints. */
interface Answer {
  json: object
  lines: string[]
  /** For standard error, also with `--json`. */
  notes?: string[]
  isFailed?: boolean
}

const CLEARABLE = STATES.filter((state) => state !== 'running')

export function addQueue(program: Command, context: CommandContext, action: CommandAction): Command {
  const { stdout, stderr } = context
  const parent = program.command('queue').description('show queues and their jobs; cancel, retry, pause and clear them')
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
  const JOB = [QUEUE, new Argument('<id>', "the job's id; if it begins with a dash, put it last, after --")]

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
    const input = { queue, state, limit: options.limit, lengthMax: UNLIMITED_LENGTH } as InputOf<'jobs'>
    const { count: all, jobs } = await perform('jobs', input, options, opening)
    return {
      json: { queue, state, count: all, jobs },
      lines: [`${counted(all, `${state} job`)} in ${queue}`, ...jobs.map((job) => jobLine(job, stdout))],
      notes: !options.json && all > jobs.length ? [`Only ${count(jobs.length)} are shown; see --limit`] : [],
    }
  }).option('--limit <number>', 'show at most this many', countFrom(0, 10_000), 100)
  add('get', 'show a job, with its input, progress, result, error and stack', JOB, async (options, queue, id) => {
    const job = await perform('job', { queue, id, lengthMax: UNLIMITED_LENGTH }, options, opening)
    if (job !== null) return { json: { queue, job }, lines: jobLines(job, options) }
    return failed({ queue, job }, `${queue} has no job ${id}; it may have expired, or been cleared`)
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
  add('retry', 'give a failed or cancelled job all its attempts again', JOB, async (options, queue, id) => {
    const json = { queue, id, ...(await perform('retryJob', { queue, id }, options, opening)) }
    if (json.retried) return { json, lines: [printable(`Job ${id} of ${queue} is waiting again`)] }
    return failed(json, `${queue} has no failed or cancelled job ${id}`)
  })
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

const failed = (json: object, why: string): Answer => ({ json, lines: [], notes: [why], isFailed: true })
