import { expect, test } from 'vitest'
import { ConsumerGroup, type Cursors } from '#core/cursor/consumer-group.js'
import { CursorTable } from '#core/cursor/cursor.js'

test('a grant is above the generation of a late commit, even if the cursor log has lost the grant of that commit', async () => {
  const key = { group: 'billing', topic: 'orders', createdMs: 1 }
  const table = new CursorTable()
  const unread: Parameters<Cursors['write']>[0][number][] = []
  let version = 0
  const log: Cursors = {
    table,
    write: async (cursors) => void unread.push(...cursors),
    async catchUp() {
      for (const cursor of unread.splice(0)) table.maybeTake({ ...cursor, version: version++ })
    },
  }
  const endsOf = () => ({ first: 0, next: 10 })
  const group = new ConsumerGroup({ log, key, partitions: 1, endsOf, notify() {}, onMoved() {}, onIdle() {} })
  await group.join(1, { from: 'start' })
  await log.write([{ ...key, partition: 0, generation: 5, offset: 3 }])
  group.release(1, await group.share(1))
  await group.join(2, { from: 'start' })
  expect(await group.share(1)).toMatchObject([{ generation: 6, offset: 3, isRevoked: false }])
})
