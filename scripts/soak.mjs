// Runs the workload of packages/command/test/soak for a long time (`npm run faults soak -- --minutes 60`), or one of its operations many times
// (`npm run faults soak -- --only producer --repeat 1000000`), and fails unless memory, descriptors, threads and disk space end flat.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, relative } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { EXIT_INTERRUPTED } from './child.mjs'
import { readOptions, refuse } from './options.mjs'
import { prepare } from './prepare.mjs'

/** The time between two starts of each operation. At these rates, every internal topic is trimmed within 20 minutes. */
const INTERVALS_MS = {
  topic: 1000,
  append: 200,
  producer: 200,
  'closed-producer': 1000,
  break: 1000,
  consumer: 1000,
  transaction: 500,
  schedule: 500,
  entity: 500,
  actor: 1000,
  console: 3000,
  each: 200,
  transform: 250,
  queue: 500,
  'small-queue': 200,
  compaction: 500,
  journal: 500,
  'new-entity': 2000,
  'new-group': 2000,
  'new-topic': 4000,
  'new-queue': 4000,
  'kafka-connection': 4000,
  'kafka-group': 10_000,
  'client-connection': 20_000,
  'text-connection': 2000,
}
/** Fills the internal topics of transactions and scheduled records, which are trimmed in steps of 8 to 16 MiB. */
const PADDING_BYTES = 16 * 1024
/** The default queue's topic grows for about 800 rounds. These run before the measurements, or it would seem to leak on a slow machine. */
const QUEUE_FILL = { name: 'queue', times: 1000, parallel: 2 }
const SAMPLES = 20

const { values } = readOptions(
  'Runs all features while topics, groups, producers and connections come and go, and checks that nothing grows and no record is lost or duplicated.',
  {
    minutes: { type: 'number', default: '60', help: 'how long to run; some topics are first trimmed after 20' },
    cluster: { type: 'boolean', help: 'use three nodes on loopback instead of one host' },
    shared: { type: 'boolean', help: 'use a shared log that another process owns' },
    only: { type: 'string', help: `run only these, separated by commas: ${Object.keys(INTERVALS_MS).join(', ')}` },
    repeat: { type: 'number', help: 'instead, run each operation N times, as fast as possible' },
    parallel: { type: 'number', default: '16', help: 'concurrent calls with --repeat' },
    snapshots: { type: 'boolean', help: 'write heap snapshots of all threads at half time and at the end' },
  },
)
const names = values.only?.split(',') ?? Object.keys(INTERVALS_MS)
for (const name of names)
  if (!Object.hasOwn(INTERVALS_MS, name)) refuse(`unknown operation '${name}'; --help lists them`)
if (values.cluster && values.shared) refuse('give --cluster or --shared, not both')
if (Number(values.parallel) === 0) refuse('--parallel must be at least 1')
await prepare()

const { default: Table } = await import('cli-table3')
const { Deployment } = await import('../packages/command/test/soak/deployment.js')
const { Cleanings, sampleOf, trendsOf } = await import('../packages/command/test/soak/trends.js')
const directory = mkdtempSync(join(tmpdir(), 'walrus-soak-'))
const deployment = new Deployment(directory)
const cleanings = new Cleanings(deployment.dataDirectory)
/** @param {string} line */
const say = (line) => process.stderr.write(`${line}\n`)

async function measure() {
  const isTimed = values.repeat === undefined
  await deployment.start({
    nodes: values.cluster ? 3 : 0,
    shared: Boolean(values.shared),
    paddingBytes: isTimed ? PADDING_BYTES : 0,
  })
  /** @type {string[]} */
  const available = await deployment.call('operations')
  const chosen = names.filter((name) => available.includes(name))
  if (values.only !== undefined && chosen.length < names.length) refuse('connections to nodes need --cluster')
  if (isTimed && chosen.includes(QUEUE_FILL.name)) await deployment.call('repeat', QUEUE_FILL)
  const startMs = performance.now()
  const intervals = Object.entries(INTERVALS_MS).filter(([name]) => chosen.includes(name))
  if (isTimed) await deployment.call('start', Object.fromEntries(intervals))
  const samples = []
  for (let count = 1; count <= SAMPLES; count++) {
    const dueMs = startMs + (count * Number(values.minutes) * 60_000) / SAMPLES
    const repeat = { times: Math.ceil(Number(values.repeat) / SAMPLES), parallel: Number(values.parallel) }
    if (isTimed) await deployment.unlessFault(pause(Math.max(dueMs - performance.now(), 0)))
    else for (const name of chosen) await deployment.call('repeat', { name, ...repeat })
    const snapshot = values.snapshots && count % (SAMPLES / 2) === 0 ? `sample-${count}` : undefined
    const usages = await deployment.probe({ snapshot })
    samples.push(sampleOf(usages, deployment.dataDirectory, isTimed))
    cleanings.look()
    const heaps = Object.entries(usages).map(
      ([name, { threads }]) =>
        `${name} ${(threads.reduce((sum, { heapBytes }) => sum + heapBytes, 0) / 1e6).toFixed(1)} MB`,
    )
    const cpuMs = Object.values(usages).reduce((sum, usage) => sum + usage.cpuMs, 0)
    const elapsedMs = performance.now() - startMs
    say(
      `${(elapsedMs / 60_000).toFixed(1)} min, ${(cpuMs / performance.now()).toFixed(2)} cores; heaps: ${heaps.join(', ')}`,
    )
  }
  /** @type {{ acknowledged: number, rounds: Record<string, number> }} */
  const done = await deployment.call('stop')
  return { samples, ...done }
}

/** Prints the results, and returns what failed. @param {Awaited<ReturnType<typeof measure>>} results */
function report({ samples, acknowledged, rounds }) {
  const trends = trendsOf(samples)
  const table = new Table({
    head: ['', '5 %', '25 %', '50 %', '75 %', 'end', ''],
    colAligns: ['left', 'right', 'right', 'right', 'right', 'right', 'left'],
    style: { compact: true, head: [], border: [] },
  })
  for (const { name, shown, rises } of trends)
    table.push([name, ...shown.map((value) => value?.toFixed(name.endsWith('MB') ? 1 : 0)), rises ? 'rises' : 'flat'])
  const cleaned = [...cleanings.counts].map(([topic, count]) => ({
    topic: relative(deployment.dataDirectory, topic),
    count,
  }))
  const operations = Object.entries(rounds).flatMap(([name, count]) => (count > 0 ? `${count} ${name}` : []))
  const lines = [
    table.toString(),
    `Operations: ${operations.join(', ')}`,
    `Segments trimmed or compacted, at least: ${cleaned.map(({ topic, count }) => `${count} of ${topic}`).join(', ') || 'none'}`,
    `${acknowledged} acknowledged records: none lost, none duplicated`,
  ]
  process.stdout.write(`${lines.join('\n')}\n`)
  // Only the whole workload writes enough to fill every topic.
  const isWhole = values.only === undefined && values.repeat === undefined
  return [
    ...trends.filter(({ rises }) => rises).map(({ name }) => `${name} rises`),
    ...cleaned
      .filter(({ count }) => isWhole && count === 0)
      .map(({ topic }) => `${topic} was never trimmed or compacted`),
  ]
}

process.on('exit', () => deployment.kill())
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(EXIT_INTERRUPTED))

say(`Data and logs: ${directory}`)
const failures = await measure().then(report, (error) => [String(error)])
deployment.kill()
process.stdout.write(failures.length === 0 ? 'Passed\n' : `Failed:\n${failures.map((line) => `  ${line}\n`).join('')}`)
if (failures.length === 0 && !values.snapshots) rmSync(directory, { recursive: true, maxRetries: 5 })
process.exit(failures.length === 0 ? 0 : 1)
