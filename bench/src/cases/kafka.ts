import { randomBytes, randomUUID } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { atLeast, atMost, type Figure, figureOf, type Target } from '../figure.js'
import { ask, type Broker, startKafka, startListener } from '../kafka/brokers.js'
import { PerformanceTools } from '../kafka/performance-tools.js'
import { threadUsageSince } from '../machine.js'
import { runRounds } from '../rounds.js'
import { type Settings, scaled } from '../settings.js'
import type { Case } from './case.js'

const NAME = 'kafka'
const AGAINST = 'Apache Kafka, one broker'
const SIDES = ['kafka', 'walrus'] as const
/** Unmeasured rounds that warm up the JIT of both brokers and the client. */
const WARM_UP_ROUNDS = 2
const PAYLOADS = 1000
const LATEST = -1
const READY_MS_MAX = 60_000

interface Workload {
  name: string
  bytes: number
  count: number
  /** If true, each batch is synced before it is acknowledged. Otherwise neither broker syncs, and consuming is measured too. */
  isSynced: boolean
}

/** Each workload runs for a second or two. */
const WORKLOADS: Workload[] = [
  { name: '100', bytes: 100, count: 1_500_000, isSynced: false },
  { name: '1024', bytes: 1024, count: 200_000, isSynced: false },
  { name: '100-synced', bytes: 100, count: 200_000, isSynced: true },
  { name: '1024-synced', bytes: 1024, count: 20_000, isSynced: true },
]

interface Load {
  perSecond: number
  /** The broker's CPU time, summed over its threads. */
  microsPerRecord: number
}

interface Run {
  produce: Load
  consume?: Load
}

type Brokers = Record<(typeof SIDES)[number], Broker>

async function loadOn({ pid }: Broker, count: number, work: () => Promise<number>): Promise<Load> {
  const usage = threadUsageSince(pid)
  const perSecond = await work()
  const nanos = usage().reduce((sum, { nanoseconds }) => sum + nanoseconds, 0)
  return { perSecond, microsPerRecord: nanos / 1000 / count }
}

/** The partition's end offset, or -1 while it has no leader. */
async function endOf(broker: Broker, name: string): Promise<number> {
  const request = { replicaId: -1, topics: [{ name, partitions: [{ timestamp: LATEST }] }] }
  return (await ask(broker, 'ListOffsets', request)).topics[0].partitions[0].offset
}

/** Creates the topic and waits until its partition has a leader, so that no producer has to retry its first request. */
async function createTopic(broker: Broker, name: string, isSynced: boolean): Promise<void> {
  const configs = isSynced ? [broker.syncSetting] : []
  const topics = [{ name, numPartitions: 1, replicationFactor: 1, configs }]
  const [created] = (await ask(broker, 'CreateTopics', { topics, timeoutMs: READY_MS_MAX })).topics
  if (created.errorCode !== 0) throw new Error(`topic ${name} was not created: ${created.errorMessage}`)
  for (const untilMs = performance.now() + READY_MS_MAX; (await endOf(broker, name)) !== 0; await sleep(10)) {
    if (performance.now() > untilMs) throw new Error(`topic ${name} has no leader`)
  }
}

async function runOnce(settings: Settings, tools: PerformanceTools, broker: Broker, workload: Workload): Promise<Run> {
  const count = scaled(settings, workload.count, 100)
  // Without a payload file, the tool spends most of its time generating random values.
  const payloadFile = join(settings.directory, `${NAME}-payloads`)
  const payloads = Array.from({ length: PAYLOADS }, () => randomBytes(workload.bytes / 2).toString('hex'))
  writeFileSync(payloadFile, payloads.join('\n'))
  const topic = `bench-${randomUUID()}`
  await createTopic(broker, topic, workload.isSynced)
  const run: Run = { produce: await loadOn(broker, count, () => tools.produce(broker, topic, count, payloadFile)) }
  const stored = await endOf(broker, topic)
  if (stored !== count) throw new Error(`${stored} records are stored, but ${count} were sent`)
  if (!workload.isSynced) run.consume = await loadOn(broker, count, () => tools.consume(broker, topic, count))
  await ask(broker, 'DeleteTopics', { topics: [{ name: topic }], timeoutMs: READY_MS_MAX })
  return run
}

async function measureRates(settings: Settings, tools: PerformanceTools, brokers: Brokers): Promise<Figure[]> {
  /** Maps a producer's rate to its full run. `runRounds` returns only rates, so this is how we find the runs that it kept. */
  const runs = new Map<number, Run>()
  const members = WORKLOADS.flatMap((workload) =>
    SIDES.map((side) => ({
      name: `${workload.name}, ${side}`,
      warmBytes: scaled(settings, workload.count * workload.bytes),
      async run() {
        const run = await runOnce(settings, tools, brokers[side], workload)
        runs.set(run.produce.perSecond, run)
        return run.produce.perSecond
      },
    })),
  )
  await runRounds({ ...settings, rounds: scaled(settings, WARM_UP_ROUNDS) }, `${NAME}-warm-up`, members)
  const samples = await runRounds(settings, NAME, members)
  const figuresOf = ({ name }: Workload, action: keyof Run, target: Target): Figure[] => {
    const compared = (field: keyof Load) => {
      const [baselines, values] = SIDES.map((side) =>
        samples[`${name}, ${side}`].map((rate) => runs.get(rate)![action]![field]),
      )
      return { against: AGAINST, values, baselines }
    }
    return [
      figureOf({ ...compared('perSecond'), name: `${NAME}/${action}-${name}`, unit: 'records/s', target }),
      figureOf({ ...compared('microsPerRecord'), name: `${NAME}/${action}-${name}/cpu`, unit: 'µs/record' }),
    ]
  }
  return [
    ...WORKLOADS.flatMap((workload) => figuresOf(workload, 'produce', atLeast(workload.isSynced ? 1 : 1.1))),
    ...WORKLOADS.flatMap((workload) =>
      workload.isSynced ? [] : figuresOf(workload, 'consume', atLeast(workload.bytes === 100 ? 0.85 : 0.7)),
    ),
  ]
}

function measureMemory({ walrus, kafka }: Brokers): Figure {
  const peakOf = ({ pid }: Broker): number[] => [
    Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))![1]) / 1024,
  ]
  return figureOf({
    name: `${NAME}/memory`,
    unit: 'MiB',
    against: AGAINST,
    values: peakOf(walrus),
    baselines: peakOf(kafka),
    target: atMost(0.33),
    note: "the peak resident size over all runs; Kafka's heap is its default of 1 GiB",
  })
}

async function measureStart(settings: Settings): Promise<Figure> {
  const run = async (directory: string): Promise<number> => {
    const startMs = performance.now()
    const listener = await startListener(directory)
    try {
      await ask(listener, 'Metadata', { topics: null })
      return performance.now() - startMs
    } finally {
      await listener.stop()
    }
  }
  const { start } = await runRounds(settings, NAME, [{ name: 'start', warmBytes: 0, run }])
  const note = 'from spawning a process that opens a new log to the answer to Metadata'
  return figureOf({ name: `${NAME}/start`, unit: 'ms', against: null, values: start, target: atMost(500), note })
}

export const kafka: Case = {
  name: NAME,
  about: "Kafka's own performance tools on an embedded listener: against Apache Kafka (needs Linux, Java and Maven)",
  isOptional: true,
  async run(settings) {
    if (process.platform !== 'linux') throw new Error(`the ${NAME} case requires Linux, because it reads /proc`)
    const start = await measureStart(settings)
    const started: { stop(): Promise<void> }[] = []
    const keep = async <Part extends (typeof started)[number]>(starting: Promise<Part>): Promise<Part> => {
      started.push(await starting)
      return starting
    }
    try {
      const brokers = {
        kafka: await keep(startKafka(settings.directory)),
        walrus: await keep(startListener(join(settings.directory, `${NAME}-log`))),
      }
      const rates = await measureRates(settings, await keep(PerformanceTools.start()), brokers)
      return [...rates, measureMemory(brokers), start]
    } finally {
      for (const part of started.reverse()) await part.stop()
    }
  },
}
