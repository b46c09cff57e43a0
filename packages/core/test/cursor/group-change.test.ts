import { describe, expect, test } from 'vitest'
import { ConsumerGroup, type Cursors, type GroupStart } from '#core/cursor/consumer-group.js'
import { type CursorEntry, CursorTable, decodeCursor, encodeCursor, isPaused } from '#core/cursor/cursor.js'
import type { GroupChange } from '#core/cursor/group-change.js'

const KEY = { group: 'g', topic: 't', createdMs: 1 }
const START = { from: 'start' } as const
const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

/** A group with two partitions, whose only member committed offset 5 in generation 1 and then left. */
async function idleGroup() {
  const table = new CursorTable()
  let version = 0
  const commit = (cursor: Omit<CursorEntry, 'version'>) =>
    table.maybeTake(decodeCursor(encodeCursor(cursor), version++))
  const disk = { synced: Promise.resolve() }
  const write: Cursors['write'] = async (cursors) => {
    await disk.synced
    for (const cursor of cursors) commit(cursor)
  }
  const group = new ConsumerGroup<GroupStart>({
    log: { table, write, catchUp: async () => {} },
    key: KEY,
    partitions: 2,
    endsOf: () => ({ first: 0, next: 10 }),
    notify: () => {},
    onMoved: () => {},
    onIdle: () => {},
  })
  await group.join(1, START)
  for (const partition of [0, 1]) commit({ ...KEY, partition, generation: 1, offset: 5 })
  group.leave(1)
  const offsets = () => [0, 1].map((partition) => table.get({ ...KEY, partition })?.offset ?? null)
  return { group, table, commit, disk, offsets }
}

const changeTo = (offset: number | null): GroupChange => ({
  ...KEY,
  cursors: [0, 1].map((partition) => ({ partition, generation: 1, offset })),
  isWhole: true,
})

describe.each([
  ['a reset', 2],
  ['a deletion', null],
])('%s of a group', (_what, offset) => {
  const shares = [0, 1].map((partition) => ({ partition, generation: 3, offset: offset ?? 0, isRevoked: false }))

  test('fences a late commit from a former member, even after the group is in use again', async () => {
    const { group, commit, offsets } = await idleGroup()
    await group.change(changeTo(offset))
    commit({ ...KEY, partition: 0, generation: 1, offset: 9 })
    expect(offsets()).toEqual([offset, offset])
    await group.join(2, START)
    expect(await group.share(2)).toEqual(shares)
  })

  test('is refused if a member has already begun to join', async () => {
    const { group, offsets } = await idleGroup()
    const joined = group.join(2, START)
    const change = changeTo(offset)
    const cursors = change.cursors.map((cursor) => ({ ...cursor, generation: 2 }))
    await expect(group.change({ ...change, cursors })).rejects.toMatchObject({ code: 'GROUP_ACTIVE' })
    await joined
    expect(offsets()).toEqual([5, 5])
  })

  test.each(['joins', 'claims its former partitions'])(
    'takes effect first if, during its write, a member %s',
    async (how) => {
      const { group, disk } = await idleGroup()
      let sync = (): void => {}
      disk.synced = new Promise((resolve) => {
        sync = resolve
      })
      const changed = group.change(changeTo(offset))
      await turn()
      const holdings = [0, 1].map((partition) => ({ partition, generation: 1 }))
      const entered = how === 'joins' ? group.join(1, START) : group.claim(1, START, holdings)
      sync()
      await Promise.all([changed, entered])
      await turn()
      expect(await group.share(1)).toEqual(shares)
    },
  )

  test('is idempotent, but a repeat is refused once the group has committed again', async () => {
    const { group, commit, offsets } = await idleGroup()
    await group.change(changeTo(offset))
    await group.change(changeTo(offset))
    await group.join(2, START)
    commit({ ...KEY, ...(await group.share(2))[1], offset: 7 })
    group.leave(2)
    await expect(group.change(changeTo(offset))).rejects.toMatchObject({ code: 'GROUP_ACTIVE' })
    expect(offsets()).toEqual([offset ?? 0, 7])
  })

  test('is refused if it targets the whole group but omits a cursor', async () => {
    const { group, offsets } = await idleGroup()
    const change = changeTo(offset)
    await expect(group.change({ ...change, cursors: change.cursors.slice(1) })).rejects.toMatchObject({
      code: 'GROUP_ACTIVE',
    })
    expect(offsets()).toEqual([5, 5])
  })
})

test('a reset of one partition does not create a group that has no cursors', async () => {
  const { group, offsets } = await idleGroup()
  await group.change(changeTo(null))
  const reset = group.change({ ...KEY, cursors: [{ partition: 0, generation: null, offset: 2 }], isWhole: false })
  await expect(reset).rejects.toMatchObject({ code: 'UNKNOWN_GROUP' })
  expect(offsets()).toEqual([null, null])
})

describe('pausing a group', () => {
  const pause = (isPaused: boolean, generation: number): GroupChange => ({
    ...KEY,
    cursors: [],
    isWhole: false,
    pause: { isPaused, generation },
  })

  test('is idempotent, and a late retry of a pause or resume does not undo a later change', async () => {
    const { group, table } = await idleGroup()
    for (const change of [pause(true, 0), pause(true, 0), pause(false, 1), pause(false, 1)]) await group.change(change)
    await expect(group.change(pause(true, 0))).rejects.toMatchObject({ code: 'GROUP_ACTIVE' })
    expect(isPaused(table, KEY)).toBe(false)
    await group.change(pause(true, 2))
    await expect(group.change(pause(false, 1))).rejects.toMatchObject({ code: 'GROUP_ACTIVE' })
    expect(isPaused(table, KEY)).toBe(true)
  })

  test('allows a reset only once all partitions are released, and the next grant has a newer generation than the reset', async () => {
    const { group, commit, offsets } = await idleGroup()
    await group.join(2, START)
    await group.change(pause(true, 0))
    await turn()
    const shares = await group.share(2)
    expect(shares).toMatchObject([{ isRevoked: true }, { isRevoked: true }])
    const reset = {
      ...changeTo(2),
      cursors: shares.map(({ partition, generation }) => ({ partition, generation, offset: 2 })),
    }
    group.release(2, shares.slice(1))
    await expect(group.change(reset)).rejects.toThrow('a member still has records in flight')
    group.release(2, shares)
    await group.change(reset)
    commit({ ...KEY, partition: 0, generation: 2, offset: 9 })
    expect([offsets(), await group.share(2), group.hasShare(2)]).toEqual([[2, 2], [], true])
    await group.change(pause(false, 1))
    await turn()
    expect(await group.share(2)).toEqual(
      [0, 1].map((partition) => ({ partition, generation: 4, offset: 2, isRevoked: false })),
    )
  })

  test('is undone when the group is deleted', async () => {
    const { group, table } = await idleGroup()
    await group.change(pause(true, 0))
    await group.change(changeTo(null))
    expect(isPaused(table, KEY)).toBe(false)
  })

  test("is undone when the group's topic is deleted, but not when another topic is", async () => {
    const { group, table } = await idleGroup()
    await group.change(pause(true, 0))
    table.forget(({ topic, createdMs }) => topic !== KEY.topic || createdMs !== KEY.createdMs)
    expect(isPaused(table, KEY)).toBe(true)
    table.forget(({ topic }) => topic === KEY.topic)
    expect([...table.entries()]).toEqual([])
  })
})
