import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { CALLS } from './calls.js'

/** The public functions, types and methods that `CALLS` lacks, by reason. */
const NOT_COMPARED: Record<string, string> = {
  'each test opens its logs, and one closes them': 'Walrus.open Walrus.close',
  'opens or is another kind of log': 'ingest withTestKit TestKit TestLog TestAppend TestProbe ProbeMessage TestSystem',
  'serves the compared calls over a network; features.test.ts covers the listener of a shared log':
    'listenKafka KafkaListener listenConsole ConsoleServer consoleHandler consoleFetchHandler',
  "asks its parent's log to make the compared calls": 'ProcessWalrus',
  'calls searchTopic for each topic': 'findKey',
  'shows what `inspect` returns': 'actorMetrics observeActors Inspectable',
  'uses no log':
    'ActorContext ActorRef ActorSystem Registry Spawner Timers Wrapped defineActor defineJournaledActor ' +
    'defineRemote defineRouter inTraceOf isActorRef isWalrusError partitionOfKey proxy sqliteSink SqliteDatabase transfer wrapRemote',
  'decodes records that were already read': 'Batch Gap LogRecord',
  "runs inside an actor; test/face and the kit's own tests cover it": 'Journal Reminders',
  'is implemented by the caller':
    'HookMethods JournaledOptions Migrations OpenTelemetryMeter PrometheusRegistry Subscriber',
}

/** The exported functions, and the methods and getters of exported types as `Type.member`. */
function publicCalls(): string[] {
  const report = readFileSync(new URL('../../api/walrus-log.api.md', import.meta.url), 'utf8')
  const functions = [...report.matchAll(/^export function (\w+)/gm)].map(([, name]) => name)
  const types = [...report.matchAll(/^export (?:abstract )?(?:class|interface) (\w+).*\n((?: .*\n)*)/gm)]
  const methods = types.flatMap(([, type, body]) =>
    [...body.matchAll(/^ {4}(?:(?:abstract|static|get) )?(?!constructor)(\w+)[<(]/gm)].map(
      ([, name]) => `${type}.${name}`,
    ),
  )
  return [...new Set([...functions, ...methods])]
}

test('every public call is compared, or is listed with the reason why not', () => {
  const calls = publicCalls()
  const listed = [...Object.keys(CALLS), ...Object.values(NOT_COMPARED).flatMap((names) => names.split(' '))]
  const covers = (name: string, call: string): boolean => call === name || call.startsWith(`${name}.`)
  expect(
    calls.filter((call) => !listed.some((name) => covers(name, call))),
    'not listed',
  ).toEqual([])
  expect(
    listed.filter((name) => !calls.some((call) => covers(name, call))),
    'not public',
  ).toEqual([])
})
