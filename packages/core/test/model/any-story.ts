import { BLOCK_BYTES_MAX, INDEX_INTERVAL_BYTES, SEGMENT_BYTES_MIN } from '#core/limits.js'
import { fc } from '../support/property.js'
import type { Random } from '../support/random.js'
import type { Fault } from '../support/simulated-disk.js'
import { type Action, EXTREME_TIMES, GROUPS, KEYS, NAMES, perform, TIMES } from './commands.js'
import type { LogInUse } from './log-in-use.js'
import type { Model } from './model.js'

/** Sync errors are weighted higher, because they are the hardest to handle correctly. */
const FAULTS: Fault[] = [
  'sync error',
  'sync error',
  'sync error',
  'directory sync error',
  'write error',
  'short write',
  'metadata error',
  'read error',
  'look error',
  'write-back error',
]

const topic = fc.nat(11)
const type = <Type extends Action['type']>(of: Type) => fc.constant(of)

/** The first action of every story, since most other actions need a topic. */
export const anyTopic = fc.record({
  type: type('create'),
  topic,
  partitions: fc.integer({ min: 1, max: 2 }),
  isPowerSafe: fc.boolean(),
  segmentEntries: fc.integer({ min: 2, max: 15 }),
})

const extremes = (batches: fc.Arbitrary<number>, records: fc.Arbitrary<number>, bytes: fc.Arbitrary<number>) =>
  fc.record({
    type: type('append extremes'),
    topic,
    batches,
    records,
    bytes,
    time: fc.nat(EXTREME_TIMES.length - 1),
    stepMs: fc.constantFrom(2 ** 31 - 1, -(2 ** 31), 1),
  })
const few = fc.integer({ min: 1, max: 3 })
const around = (size: number) => fc.integer({ min: size - 200, max: size + 8 })

/** Many batches, batches with more records or bytes than a segment, and records of the size of a segment, an index interval and a block. */
const AT_LIMITS: fc.Arbitrary<Action>[] = [
  extremes(fc.integer({ min: 20, max: 60 }), fc.constant(1), fc.nat(8)),
  extremes(few, fc.integer({ min: 100, max: 400 }), fc.nat(8)),
  extremes(
    fc.constant(1),
    few,
    fc.oneof(around(SEGMENT_BYTES_MIN), around(INDEX_INTERVAL_BYTES), around(BLOCK_BYTES_MAX)),
  ),
  extremes(few, few, fc.nat(300)),
  fc.record({ type: type('read by time'), topic, time: fc.constantFrom(...EXTREME_TIMES) }),
].flatMap((arbitrary) => Array(4).fill(arbitrary))

/**
 * Generates a list of actions. `random` disables some kinds of action and makes others more likely. Without this, a story would almost
 * never trigger a bug that needs five actions of one kind in a row, or the absence of another kind.
 */
export function anyStory(
  random: Random,
  isAtLimits = false,
  hasLargeSegments = false,
): fc.Arbitrary<Iterable<fc.Command<Model, LogInUse>>> {
  const part = fc.nat(1000)
  const mode = fc.constantFrom('strict' as const, 'tail' as const)
  const name = fc.nat(NAMES.length - 1)
  const group = fc.nat(GROUPS.length - 1)
  const bytes = fc.oneof({ weight: 9, arbitrary: fc.nat(300) }, { weight: 1, arbitrary: fc.nat(2000) })
  const time = fc.nat(TIMES)
  const records = fc.integer({ min: 1, max: 4 })
  const send = fc.record(
    {
      type: type('send'),
      topic,
      name,
      records,
      again: fc.nat(20),
      isOld: fc.constant(true),
      hasHole: fc.constant(true),
    },
    { requiredKeys: ['type', 'topic', 'name', 'records'] },
  )
  const next = fc.record({ type: type('send'), topic, name, records })
  const beside = fc.option(fc.nat(60), { nil: undefined })
  const segments = fc.record({
    type: type('append segments'),
    topic,
    segments: fc.integer({ min: 2, max: 5 }),
    records,
    key: fc.nat(KEYS - 1),
  })
  const compact = fc.record({
    type: type('compact'),
    topic,
    graceMs: fc.constantFrom(0, 1_000_000),
    steps: fc.oneof(fc.nat(40), fc.constant(10_000)),
    beside,
  })
  const compress = fc.record({ type: type('compress'), topic, choice: fc.nat(20), beside })
  const sized = <Step>(action: Step) => (hasLargeSegments ? { ...action, restBytes: 0 as const } : action)
  const trim = fc.record({ type: type('trim'), topic, part }).map(sized)
  const compactCursors = fc.record({ type: type('compact cursors') })
  const meanwhile = fc.option(fc.oneof(segments, compact, compress, trim, compactCursors), { nil: undefined })
  const limits = { records: fc.nat(20), bytes: fc.nat(9000), ms: time }
  const append = fc.record({ type: type('append'), topic, records, bytes, time })
  const weighted: [number, fc.Arbitrary<Action>][] = [
    [2, anyTopic],
    [1, fc.record({ type: type('delete'), topic })],
    [
      10,
      fc.record({
        type: type('append'),
        topic,
        records,
        bytes: fc.oneof(fc.constant(0), bytes),
        time,
        key: fc.nat(KEYS - 1),
      }),
    ],
    [5, segments],
    [6, compact],
    [2, compress],
    [2, fc.record({ type: type('back up'), steps: fc.nat(30), meanwhile })],
    [6, send],
    [8, next],
    [4, fc.record({ type: type('open name'), topic, name })],
    [12, fc.record({ type: type('sync'), topic })],
    [2, fc.record({ type: type('roll'), topic })],
    [6, fc.record({ type: type('seal'), topic })],
    [1, fc.record({ type: type('take back'), topic })],
    [2, fc.record({ type: type('replace writer'), topic })],
    [3, fc.record({ type: type('read'), topic, from: part })],
    [3, fc.record({ type: type('read on'), topic, windows: fc.integer({ min: 1, max: 4 }) })],
    [3, fc.record({ type: type('read by time'), topic, time })],
    [4, trim],
    [3, fc.record({ type: type('retain'), topic, ...limits }, { requiredKeys: ['type', 'topic'] }).map(sized)],
    [6, fc.record({ type: type('consume'), topic, group, records: fc.nat(9) })],
    [3, fc.record({ type: type('seek'), topic, group, part, isStale: fc.boolean() }).map(maybeAsOperator)],
    [3, compactCursors],
    [2, fc.record({ type: type('damage'), topic, repair: fc.constantFrom('cut', 'skip'), dieAfter: fc.nat(40) })],
    [2, fc.record({ type: type('close'), mode: fc.constantFrom('strict', 'tail', 'skip') })],
    [2, fc.record({ type: type('kill'), mode })],
    [3, fc.record({ type: type('lose power'), mode })],
    [4, fc.record({ type: type('write back') })],
    [7, fc.record({ type: type('die after'), calls: fc.nat(40), isPowerLost: fc.boolean() })],
    [6, fc.record({ type: type('fail'), fault: fc.constantFrom(...FAULTS), calls: fc.nat(4) })],
    [2, fc.record({ type: type('fill'), bytes: fc.oneof(fc.nat(3000), fc.constant(Number.MAX_SAFE_INTEGER)) })],
  ]
  // An action's weight is the number of times that it appears in the list.
  const chosen = weighted.flatMap(([weight, arbitrary]) => {
    const chance = random()
    const times = chance < 0.5 ? 0 : chance < 0.8 ? weight : 4 * weight
    return Array<typeof arbitrary>(times).fill(arbitrary)
  })
  const appends = isAtLimits ? AT_LIMITS : Array<typeof append>(10).fill(append)
  return fc.commands(
    [...appends, ...chosen].map((arbitrary) => arbitrary.map((action) => new Step(action))),
    { maxCommands: isAtLimits ? 30 : 70, size: 'max' },
  )
}

class Step implements fc.Command<Model, LogInUse> {
  readonly #action: Action

  constructor(action: Action) {
    this.#action = action
  }

  check(): boolean {
    return true
  }

  run(_model: Model, log: LogInUse): void {
    perform(this.#action, log)
  }

  toString(): string {
    return JSON.stringify(this.#action)
  }
}

/** Turns one seek in three into a reset or a deletion of the whole group. */
function maybeAsOperator(seek: Extract<Action, { type: 'seek' }>): Action {
  const { topic, group, part, isStale } = seek
  return part % 3 === 0 ? { type: 'change group', topic, group, part: isStale ? null : part } : seek
}
