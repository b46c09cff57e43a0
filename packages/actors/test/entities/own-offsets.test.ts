import { expect, expectTypeOf, test } from 'vitest'
import { encodeValue } from '#actors/entities/entity-type.js'
import { isExpected, StateIndex } from '#actors/entities/storage/state-index.js'
import { TurnWriter } from '#actors/entities/storage/turn-writer.js'
import { type Ack, offsetOf } from '#actors/log/append/ack.js'
import type { OwnProducer } from '#actors/log/append/own-producer.js'
import { randomOf } from '../../../core/test/support/random.js'
import { Link, SimulatedEntityLog } from '../journal/simulation/simulated-kind-log.js'
import { settle } from '../journal/simulation/worlds.js'

const KEY = Uint8Array.of(1)

function setUp() {
  const log = new SimulatedEntityLog(randomOf(1), 1, true)
  const { states } = log.viewOf(new Link()).partitions[0]
  const run = async <Value>(promise: Value | Promise<Value>): Promise<Value> => {
    do await settle()
    while (log.step())
    return promise
  }
  const open = async (): Promise<TurnWriter> =>
    new TurnWriter(states, await run(states.take()), (await run(states.ends())).next, () => {})
  const append = (writer: TurnWriter, value: number): Promise<number | Error> =>
    new Promise((resolve) => writer.append({ key: KEY, headers: undefined, values: [encodeValue(value)] }, resolve))
  return { log, states, run, open, append }
}

test('an unknown offset is represented internally as undefined', () => {
  const ack: Ack = { partition: 0, offset: -1, timestamp: 0, durability: 'disk' }
  expect([-1, 0].map((offset) => offsetOf({ ...ack, offset } as Ack))).toEqual([undefined, 0])
  expectTypeOf<Awaited<ReturnType<OwnProducer<null>['append']>>>().not.toHaveProperty('offset')
})

test.each([
  ['are acknowledged without an offset', { unknownRate: 1 }],
  ['are interleaved with records of other writers', { foreignRate: 0.5 }],
])('records that %s are located at their actual offsets', async (_what, faults) => {
  const { log, run, open, append } = setUp()
  await run(append(await open(), 0))
  const writer = await open()
  Object.assign(log, faults)
  const sequences = await run(Promise.all(Array.from({ length: 600 }, (_, value) => append(writer, value))))
  const stored = log.partitions[0].states.records.slice(1)
  expect(sequences.map((sequence) => writer.offsetOf(sequence as number))).toEqual(stored.map(({ offset }) => offset))
})

test('an older state of a key is not mistaken for its newest state', async () => {
  const { states, run, open, append } = setUp()
  const writer = await open()
  const index = new StateIndex(writer, randomOf(1))
  for (const value of [1, 2]) index.noteWritten(KEY, (await run(append(writer, value))) as number)
  const location = index.locate(KEY)!
  const passes = async (offset: number) => isExpected((await run(states.lookup().get(offset)))!, KEY, location)
  expect([await passes(location.offset - 1), await passes(location.offset)]).toEqual([false, true])
})
