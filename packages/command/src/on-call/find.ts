// `walrus find`: searches every topic for a key, including its entities, reminders and dead letters.

import type { FoundKey, Sighting } from '@walrus-log/console'
import type { Command } from 'commander'
import type { CommandAction } from '../action.js'
import type { CommandContext, CommonOptions } from '../context.js'
import { EXIT_FAILED, EXIT_INTERRUPTED, EXIT_OK } from '../exit-code.js'
import { locationOf } from '../log/open-log.js'
import { perform } from '../log/perform.js'
import { countFrom } from '../options/option-values.js'
import { count, counted } from '../output/numbers.js'
import { ProgressReporter } from '../output/progress-reporter.js'
import { fitToLine, printable, shownText, timeText, UNLIMITED_LENGTH } from '../output/record-text.js'
import { reminderText } from './entity.js'
import { recurringMark } from './scheduled.js'

type FindOptions = CommonOptions & { limit: number }

/** Progress is shown only once a search has run for this long. */
const QUIET_MS = 1000

export function addFind(program: Command, context: CommandContext, action: CommandAction): Command {
  return program
    .command('find')
    .description('show a key in every topic, with its entity, reminders and dead letters, in time order')
    .argument('<key>')
    .option(
      '--limit <number>',
      'show at most this many records of each topic, the newest',
      countFrom(1, 1_000_000),
      1000,
    )
    .option('--json', 'print one JSON object')
    .action((key: string, options: FindOptions) => action(() => find(key, options, context)))
}

async function find(
  key: string,
  options: FindOptions,
  { stdout, stderr, interruptible }: CommandContext,
): Promise<number> {
  const reporter = new ProgressReporter(stderr)
  const beganMs = performance.now()
  const progress = (value: unknown): void => {
    const found = value as FoundKey
    if (performance.now() - beganMs < QUIET_MS) return
    reporter.update({ phase: 'find', fraction: found.topicsSearched / found.topics, text: () => coverageText(found) })
  }
  const input = { key, limit: options.limit, lengthMax: UNLIMITED_LENGTH }
  const found = await perform('find', input, options, { signal: interruptible(), progress }).finally(() =>
    reporter.end(),
  )
  if (options.json) stdout.line(JSON.stringify({ dir: locationOf(options), ...found }))
  else {
    for (const sighting of found.timeline) for (const line of linesOf(sighting)) stdout.line(fitToLine(line, stdout))
    for (const { topic, state, eventsAfterState } of found.entities) {
      const later = eventsAfterState === 0 ? '' : `, and ${counted(eventsAfterState, 'event')} after it`
      stdout.line(
        fitToLine(
          `Entity in ${topic}: ${state === null ? 'no snapshot yet' : `snapshot ${shownText(state.value)}`}${later}`,
          stdout,
        ),
      )
    }
    if (found.omitted > 0) stderr.line(`${counted(found.omitted, 'older record')} left out; raise --limit`)
    stderr.line(coverageText(found))
  }
  for (const { topic, error } of found.failures)
    stderr.line(stderr.colours.red(printable(`${topic} was not searched completely: ${error}`)))
  if (found.end === 'cancelled') return EXIT_INTERRUPTED
  return found.end === 'complete' && found.timeline.length + found.entities.length > 0 ? EXIT_OK : EXIT_FAILED
}

const coverageText = ({ timeline, recordsSearched, topicsSearched, topics }: FoundKey): string =>
  `found ${count(timeline.length)} in ${counted(recordsSearched, 'record')}; searched ${count(topicsSearched)} of ${counted(topics, 'topic')}`

function linesOf(sighting: Sighting): string[] {
  const head = `${timeText(sighting.at)}  ${sighting.kind.padEnd(11)}  ${sighting.topic}`
  if (sighting.kind === 'reminder') return [`${head}  ${reminderText(sighting.reminder)}`]
  if (sighting.kind === 'job') {
    const { state, input, error } = sighting.job
    return [`${head}  (${state})  ${shownText(input)}`, ...(error === undefined ? [] : [`${' '.repeat(26)}${error}`])]
  }
  if (sighting.kind === 'scheduled')
    return [`${head}  id ${sighting.id}  ${recurringMark(sighting)}${shownText(sighting.value)}`]
  const { partition, offset, value, deadLetter, redriven } = sighting.record
  const line = (marks: string[]): string =>
    `${head} ${partition}/${offset}  ${marks.map((mark) => `(${mark})  `).join('')}${shownText(value)}`
  if (sighting.kind === 'dead letter') {
    const why = `${deadLetter!.group} gave up on ${deadLetter!.topic} ${deadLetter!.partition}/${deadLetter!.offset}: ${deadLetter!.error}`
    return [line([sighting.isPending ? 'pending' : 'redriven or discarded']), `${' '.repeat(26)}${why}`]
  }
  const { waitingFor } = sighting
  return [
    line([
      ...(redriven ? ['redriven'] : []),
      ...(waitingFor.length > 0 ? [`waiting for ${waitingFor.join(', ')}`] : []),
    ]),
  ]
}
