import { expect, test } from 'vitest'
import { applyAt, type JournalRecord, recover } from '#actors/journal/recovery.js'

interface Story {
  first?: number
  /** The records from offset `first`: a number is an event, an array is a snapshot, and null is a gap. */
  records: readonly (number | readonly number[] | null)[]
  window?: number
}

async function recovered({ first = 0, records, window = 3 }: Story) {
  const applied: number[] = []
  const reads: number[] = []
  const result = await recover<readonly number[], number>(
    {
      name: 'j',
      first,
      next: first + records.length,
      async *read(from) {
        reads.push(from)
        for (const [index, value] of records.entries()) {
          const offset = first + index
          if (offset < from || value === null) continue
          yield [{ offset, isSnapshot: Array.isArray(value), value } satisfies JournalRecord]
        }
      },
    },
    {
      initial: () => [],
      restore: (snapshot) => snapshot as readonly number[],
      apply: (state, event, offset) => {
        applied.push(offset)
        return [...state, event]
      },
      window,
    },
  )
  return { ...result, applied, reads }
}

test('without a snapshot, all events are applied once and in order', async () => {
  expect(await recovered({ records: [5, 6, 7, 8, 9] })).toMatchObject({
    state: [5, 6, 7, 8, 9],
    events: 5,
    snapshot: -1,
    applied: [0, 1, 2, 3, 4],
  })
  expect(await recovered({ records: [] })).toMatchObject({ state: [], events: 0, applied: [] })
})

test('recovery starts from the newest snapshot, at any offset, and applies no earlier event', async () => {
  const COUNT = 20
  for (let newest = 1; newest < COUNT; newest++) {
    for (let older = 0; older < newest; older++) {
      const records = Array.from({ length: COUNT }, (_, at) => (at === newest ? [-2] : at === older ? [-1] : at))
      const { state, snapshot, events, applied } = await recovered({ records })
      const after = Array.from({ length: COUNT - newest - 1 }, (_, at) => newest + 1 + at)
      expect({ state, snapshot, events, applied }).toEqual({
        state: [-2, ...after],
        snapshot: newest,
        events: after.length,
        applied: after,
      })
    }
  }
})

test('a snapshot near the end is found without reading earlier records', async () => {
  const records = [...Array.from({ length: 1000 }, (_, at) => at), [42], 1, 2]
  const { state, reads } = await recovered({ records })
  expect(state).toEqual([42, 1, 2])
  expect(reads).toEqual([1000, 1000])
})

test('a trimmed journal is recovered from a snapshot, and recovery fails without one', async () => {
  expect(await recovered({ first: 100, records: [[1], 2, 3] })).toMatchObject({ state: [1, 2, 3], snapshot: 100 })
  await expect(recovered({ first: 100, records: [2, 3] })).rejects.toMatchObject({
    code: 'OFFSET_OUT_OF_RANGE',
    first: 100,
  })
  await expect(recovered({ first: 100, records: [] })).rejects.toMatchObject({ code: 'OFFSET_OUT_OF_RANGE' })
})

test('recovery fails with the offset of a gap after the newest snapshot, and ignores a gap before it', async () => {
  for (const hole of [0, 2, 4]) {
    const records = [0, 1, 2, 3, 4].map((event) => (event === hole ? null : event))
    await expect(recovered({ records })).rejects.toMatchObject({ code: 'OFFSET_OUT_OF_RANGE', offset: hole })
  }
  expect((await recovered({ records: [0, null, [7], 3] })).state).toEqual([7, 3])
})

test("an error thrown by apply is reported with the event's offset", () => {
  const apply = applyAt('j', (_state: number, _event: number) => {
    throw new RangeError('no such event')
  })
  expect(() => apply(1, 2, 33)).toThrow(
    expect.objectContaining({ code: 'ACTOR_FAILED', offset: 33, message: expect.stringContaining('offset 33') }),
  )
})
