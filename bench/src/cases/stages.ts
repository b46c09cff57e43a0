import { join } from 'node:path'
import { removeTree } from '../disk.js'
import { atLeast, atMost, type Figure, figureOf } from '../figure.js'
import { formatMarkdownTable, formatNumber, formatRatioCell } from '../report.js'
import { runAlternating } from '../rounds.js'
import { type Settings, scaled } from '../settings.js'
import type { CpuTimes } from '../stages/cpu-times.js'
import { BUSY, COPYING } from '../stages/events.js'
import type { StagePlan, StageSteps } from '../stages/stage.process.js'
import { type StepProcess, startSteps } from '../workers/steps.js'
import type { Case } from './case.js'

const THREADS = 2
const BUSY_RECORDS = 40_000
const COPIED_RECORDS = 250_000
const ENTITY_RECORDS = 40_000
const IDLE_RECORDS = 60
const SPEED_UP_AIM = atLeast(1.7)
const MAIN_MICROSECONDS_AIM = atMost(1.5)
const BACKLOG_DELAY_MS_AIM = atMost(250)
const ROLES = ['main', 'actors', 'entities', 'writers', 'syncs', 'others', 'all'] as const
const CPU_HEADINGS = ['µs per record', ...ROLES, 'cores, computed']

interface Contender extends StagePlan {
  title: string
  records: number
}

const busy = (title: string, way: StagePlan['way'], threads: number): Contender => ({
  title,
  way,
  threads,
  work: BUSY,
  records: BUSY_RECORDS,
})

const light = (title: string, way: StagePlan['way'], records = COPIED_RECORDS): Contender => ({
  title,
  way,
  threads: THREADS,
  work: COPYING,
  records,
})

/** Gives each contender a process for all rounds, and checks the stages' output at the end. */
async function measure<Name extends string, Result>(
  settings: Settings,
  caseName: string,
  contenders: Record<Name, Contender>,
  step: (run: StepProcess<StageSteps>['run'], records: number, name: Name) => Promise<Result>,
): Promise<Record<Name, Result[]>> {
  const names = Object.keys(contenders) as Name[]
  const directory = join(settings.directory, caseName)
  const children = new Map<Name, StepProcess<StageSteps>>()
  try {
    for (const name of names) {
      const words = [join(directory, name), JSON.stringify(contenders[name])]
      children.set(name, await startSteps<StageSteps>('../stages/stage.process.js', words))
    }
    const results = await runAlternating(settings, caseName, names, (name) =>
      step(children.get(name)!.run, scaled(settings, contenders[name].records), name),
    )
    for (const [name, { run }] of children) if (!contenders[name].way.includes('-from-')) await run('checkOutput')
    return results
  } finally {
    for (const child of children.values()) await child.kill()
    removeTree(directory)
  }
}

export const stageSpeed: Case = {
  name: 'stage-speed',
  about: 'a stage that computes, on two threads, against one thread, a function and piscina',
  isOptional: true,
  async run(settings) {
    const contenders = {
      'one-thread': busy('one thread', 'threads', 1),
      function: busy('a function', 'function', 1),
      'two-threads': busy('two threads', 'threads', THREADS),
      piscina: busy('piscina, two threads', 'piscina', THREADS),
    }
    type Name = keyof typeof contenders
    const rates = await measure(settings, 'stage-speed', contenders, (run, records) => run('rate', records))
    const compare = (figure: string, name: Name, baseline: Name, target?: typeof SPEED_UP_AIM): Figure =>
      figureOf({
        name: `stage-speed/${figure}`,
        unit: 'records/s',
        against: contenders[baseline].title,
        values: rates[name],
        baselines: rates[baseline],
        ...(target && { target }),
      })
    const names = ['function', 'two-threads', 'piscina'] as const
    const figures = names.map((name) =>
      compare(name, name, 'one-thread', name === 'two-threads' ? SPEED_UP_AIM : undefined),
    )
    const rows = figures.map((one, at) => [contenders[names[at]].title, formatNumber(one.value), formatRatioCell(one)])
    const first = ['one thread', formatNumber(figures[0].baseline!), '1']
    settings.progress(`\n${formatMarkdownTable(['handler', 'records/s', 'times one thread'], [first, ...rows])}`)
    return [...figures, compare('against-piscina', 'two-threads', 'piscina', atLeast(1))]
  },
}

export const stageDelay: Case = {
  name: 'stage-delay',
  about: "the delay of a stage's output on threads: during a backlog, and when idle against a function",
  isOptional: true,
  async run(settings) {
    const stamped = (contender: Contender): Contender => ({
      ...contender,
      work: { ...contender.work, isStamped: true },
    })
    const backlogs = {
      busy: stamped(busy('computes', 'threads', THREADS)),
      copying: stamped(light('copies', 'threads')),
    }
    const idlers = {
      threads: light('threads', 'threads', IDLE_RECORDS),
      function: light('a function', 'function', IDLE_RECORDS),
    }
    const backlog = await measure(settings, 'stage-delay', backlogs, (run, records) => run('backlogDelayMs', records))
    const idle = await measure(settings, 'stage-delay', idlers, (run, records) => run('idleDelayMs', records))
    return [
      ...Object.entries(backlog).map(([name, values]) =>
        figureOf({
          name: `stage-delay/backlog-${name}`,
          unit: 'ms',
          against: null,
          values,
          target: BACKLOG_DELAY_MS_AIM,
        }),
      ),
      figureOf({
        name: 'stage-delay/idle',
        unit: 'ms',
        against: 'a function',
        values: idle.threads,
        baselines: idle.function,
        target: atMost(1),
      }),
    ]
  },
}

export const stageCpu = cpuCase('stage-cpu', "each thread's CPU time per record in a stage on threads", {
  busy: busy('a stage that computes', 'threads', THREADS),
  copying: light('a stage that copies', 'threads'),
})

export const subscriptionCpu = cpuCase(
  'subscription-cpu',
  "each thread's CPU time per record in a subscription from the main thread, and in one from an actor",
  {
    'actor-from-main': light('to an actor, from the main thread', 'actor-from-main'),
    'actor-from-actor': light('to an actor, from itself', 'actor-from-actor'),
    'entities-from-main': light('to entities, from the main thread', 'entities-from-main', ENTITY_RECORDS),
    'entities-from-actor': light('to entities, from an actor', 'entities-from-actor', ENTITY_RECORDS),
  },
)

function cpuCase(caseName: string, about: string, contenders: Record<string, Contender>): Case {
  function figuresOf(settings: Settings, name: string, rounds: CpuTimes[]): Figure[] {
    const records = scaled(settings, contenders[name].records)
    const perRecord = ROLES.map((role) =>
      figureOf({
        name: `${caseName}/${name}-${role}`,
        unit: 'µs',
        against: null,
        values: rounds.map((times) => times[role] / records),
        ...(name === 'copying' && role === 'main' && { target: MAIN_MICROSECONDS_AIM }),
      }),
    )
    // The serial thread is the one that commits a stage's transactions, or that runs the subscription.
    const serial = name.endsWith('-from-actor') ? 'actors' : 'main'
    const cores = figureOf({
      name: `${caseName}/${name}-cores`,
      unit: 'cores',
      against: null,
      values: rounds.map((times) => times.all / times[serial]),
      note: `computed: all CPU time divided by that of ${serial === 'main' ? 'the main thread' : "the actor's thread"}`,
    })
    return [...perRecord, cores]
  }
  return {
    name: caseName,
    about,
    isOptional: true,
    async run(settings) {
      const times = await measure(settings, caseName, contenders, (run, records) => run('cpuTimes', records))
      const rows = Object.entries(times).map(([name, rounds]) => ({ name, figures: figuresOf(settings, name, rounds) }))
      const cells = rows.map(({ name, figures }) => [
        contenders[name].title,
        ...figures.map(({ value }) => formatNumber(value)),
      ])
      settings.progress(`\n${formatMarkdownTable(CPU_HEADINGS, cells)}`)
      return rows.flatMap(({ figures }) => figures)
    },
  }
}
