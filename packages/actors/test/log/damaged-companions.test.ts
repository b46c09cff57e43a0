import fs from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { beforeAll, describe, expect, test } from 'vitest'
import { type RecoveryMode, type Topic, Walrus, WalrusError } from '#actors/index.js'
import { strideOf } from '../../../core/test/support/stride.js'

// Damages each auxiliary file in several ways, and opens the log in each recovery mode. The result must be either a typed error or all
// retained records, with any missing ones reported as gaps.

const VALUES = Array.from({ length: 20 }, (_none, index) => `value ${index}`)
const TRIMMED = 3
const HANDLED = 7

const DAMAGES: Record<string, (file: string) => void> = {
  truncated: (file) => fs.truncateSync(file, Math.floor(fs.statSync(file).size / 2)),
  emptied: (file) => fs.truncateSync(file, 0),
  'corrupted by a bit flip at its start': (file) => flip(file, 0.01),
  'corrupted by a bit flip in its middle': (file) => flip(file, 0.4),
  'overwritten with garbage': (file) => fs.writeFileSync(file, Buffer.alloc(fs.statSync(file).size, 0x5a)),
  'replaced by a directory': (file) => {
    fs.rmSync(file)
    fs.mkdirSync(file)
  },
  missing: (file) => fs.rmSync(file),
}

function flip(file: string, fraction: number): void {
  const bytes = fs.readFileSync(file)
  bytes[Math.floor(bytes.length * fraction)] ^= 4
  fs.writeFileSync(file, bytes)
}

/** The prefix and suffix of each kind of file name, for a given topic. The cursor log is shared by all topics. */
const FILES: Record<string, (topic: string) => [start: string, end: string]> = {
  'the cursor log': () => ['__cursors/0/', '.log'],
  "the cursor log's settings": () => ['__cursors/topic.json', ''],
  "a segment's producers file": (topic) => [`${topic}/0/`, '.producers'],
  'the producer registry': (topic) => [`${topic}/producers.json`, ''],
  'the partition state': (topic) => [`${topic}/0/partition.state`, ''],
  "a segment's gaps file": (topic) => [`${topic}/0/`, '.gaps'],
  "a segment's index": (topic) => [`${topic}/0/`, '.index'],
}

const RECOVERIES = ['strict', 'truncate', 'skip'] as const

interface Case {
  kind: string
  damage: string
  /** Each case has its own topic, so that one log can hold many cases. */
  topic: string
  recoveries: RecoveryMode[]
}

/** The modes rotate, so that every kind of damage and every file is tested with each mode. */
const CASES = Object.keys(FILES).flatMap((kind, row) =>
  Object.keys(DAMAGES).map((damage, column): Case => {
    const recoveries = RECOVERIES.filter((_, index) => (row + column + index) % strideOf(RECOVERIES.length) === 0)
    return { kind, damage, topic: kind.startsWith('the cursor log') ? 't' : `t${row}-${column}`, recoveries }
  }),
)
const TOPICS = [...new Set(CASES.map(({ topic }) => topic))]
const affectsAllTopics = ({ kind }: Case): boolean => kind.startsWith('the cursor log')

let original: string
/** The result of reading the log before any auxiliary file is damaged. */
let baseline: { values: string[]; gapOffsets: number }

interface Outcome {
  refusal?: WalrusError
  values: string[]
  gapOffsets: number
  /** The offset at which the group resumes, or the error. */
  group?: number | WalrusError
  producer?: number | WalrusError
}

const requireTyped = (error: unknown): WalrusError => {
  if (error instanceof WalrusError) return error
  throw new Error(`not a WalrusError: ${String(error)}`, { cause: error })
}

const open = (directory: string, recovery: RecoveryMode, writers?: 'inline'): Promise<Walrus> =>
  Walrus.open(directory, { recovery, writers, writerThreadsMax: 1, durability: 'os' })

async function readOutcome(walrus: Walrus, name: string): Promise<Outcome> {
  const outcome: Outcome = { values: [], gapOffsets: 0 }
  try {
    const topic = await walrus.topic<string>(name)
    for await (const batch of topic.read()) {
      if (batch.gap !== undefined) outcome.gapOffsets += batch.to - batch.from
      else for (const { value } of batch) outcome.values.push(value)
    }
    const consumer = topic.consumer('g', { checkpoint: 'manual' })
    outcome.group = await consumer.read(1).then(([record]) => record?.offset ?? -1, requireTyped)
    const producer = topic.producer({ producerId: 'n' })
    outcome.producer = await producer.ready().then(() => producer.lastSequence, requireTyped)
    await producer.close().catch(requireTyped)
  } catch (error) {
    outcome.refusal = requireTyped(error)
  }
  return outcome
}

const namesBelow = (directory: string): string[] =>
  (fs.readdirSync(path.join(directory, 'default'), { recursive: true }) as string[]).sort()

/** Returns the first file of the case's kind. */
function fileOf({ kind, topic }: Case, names: string[]): string {
  const [start, end] = FILES[kind](topic)
  const name = names.find((name) => name.startsWith(start) && name.endsWith(end))
  if (name === undefined) throw new Error(`${topic} lacks ${kind}`)
  return name
}

/** Copies the log with the topics of these cases, and applies each case's damage. */
function damagedCopy(cases: Case[]): string {
  const directory = fs.mkdtempSync(path.join(os.tmpdir(), 'walrus-companions-'))
  for (const name of ['__cursors', ...cases.map(({ topic }) => topic)]) {
    fs.cpSync(path.join(original, 'default', name), path.join(directory, 'default', name), { recursive: true })
  }
  const names = namesBelow(directory)
  for (const one of cases) DAMAGES[one.damage](path.join(directory, 'default', fileOf(one, names)))
  return directory
}

async function fill(topic: Topic<string>): Promise<void> {
  const producer = topic.producer({ producerId: 'n' })
  for (const value of VALUES) await producer.append(value)
  const consumer = topic.consumer('g')
  await consumer.read(HANDLED)
  await consumer.commit()
  await topic.trim({ before: TRIMMED })
}

beforeAll(async () => {
  original = fs.mkdtempSync(path.join(os.tmpdir(), 'walrus-companions-'))
  const walrus = await Walrus.open(original, { writerThreadsMax: 1, durability: 'disk' })
  const topics = TOPICS.map((topic) => walrus.topic<string>(topic, { codec: 'utf8', segmentEntries: 4 }))
  await Promise.all(topics.map(async (topic) => fill(await topic)))
  await walrus.close()
  // Corrupt a segment in the middle, so that the next opening writes a gaps file.
  for (const topic of TOPICS) {
    const segment = path.join(original, 'default', topic, '0', '00000000000000000008.log')
    const bytes = fs.readFileSync(segment)
    bytes[Math.floor(bytes.length / 2)] ^= 1
    fs.writeFileSync(segment, bytes)
    fs.rmSync(segment.replace('.log', '.index'))
  }
  const again = await open(original, 'skip')
  await Promise.all(TOPICS.map((topic) => again.topic(topic)))
  baseline = await readOutcome(again, TOPICS[0])
  await again.close()
  return () => fs.rmSync(original, { recursive: true })
})

test('the original log has every kind of auxiliary file, and one gap per topic', () => {
  const names = namesBelow(original)
  for (const one of CASES) expect(names).toContain(fileOf(one, names))
  expect(baseline.gapOffsets).toBe(1)
  expect(baseline.values).toHaveLength(VALUES.length - TRIMMED - 1)
})

function expectConsistent(outcome: Outcome, recovery: RecoveryMode): void {
  if (outcome.refusal !== undefined) return
  const where = `${recovery}: ${JSON.stringify(outcome)}`
  // Records are read in order. Trimmed records may reappear, and 'truncate' may truncate the log.
  const first = VALUES.indexOf(outcome.values[0])
  const all = VALUES.slice(first).filter((value) => baseline.values.includes(value) || VALUES.indexOf(value) < TRIMMED)
  if (recovery === 'truncate') expect(all.slice(0, outcome.values.length), where).toEqual(outcome.values)
  else expect(outcome.values, where).toEqual(all)
  if (recovery !== 'truncate') expect(first, where).toBeLessThanOrEqual(TRIMMED)
  // A group keeps its cursor, restarts from the beginning, or fails. It never skips unhandled records.
  if (typeof outcome.group === 'number') expect(outcome.group, where).toBeLessThanOrEqual(HANDLED)
  // A named producer either recovers its last sequence or fails.
  if (typeof outcome.producer === 'number' && recovery !== 'truncate') {
    expect(outcome.producer, where).toBe(VALUES.length - 1)
  }
}

describe.each(RECOVERIES)('a log opened with recovery %s', (recovery) => {
  const cases = CASES.filter(({ recoveries }) => recoveries.includes(recovery))
  const singleTopicCases = cases.filter((one) => !affectsAllTopics(one))
  let walrus: Walrus

  beforeAll(async () => {
    const directory = damagedCopy(singleTopicCases)
    walrus = await open(directory, recovery)
    return async () => {
      await walrus.close().catch(requireTyped)
      fs.rmSync(directory, { recursive: true })
    }
  })

  test.each(singleTopicCases)('fails cleanly or stays consistent when $kind is $damage', async ({ topic }) => {
    expectConsistent(await readOutcome(walrus, topic), recovery)
  })

  test.each(cases.filter(affectsAllTopics))('fails cleanly or stays consistent when $kind is $damage', async (one) => {
    const directory = damagedCopy([one])
    try {
      // This test opens many logs, and inline writers start fewer threads.
      const opened = await open(directory, recovery, 'inline').catch(requireTyped)
      if (opened instanceof WalrusError) return
      expectConsistent(await readOutcome(opened, one.topic), recovery)
      await opened.close().catch(requireTyped)
    } finally {
      fs.rmSync(directory, { recursive: true })
    }
  })
})
