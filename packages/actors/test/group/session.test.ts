import { expect, test } from 'vitest'
import type { Release, Share } from '#actors/log/client/group-messages.js'
import { ConsumerSession, type SessionOptions } from '#actors/log/groups/consumer-session.js'
import { partitionAt } from '#actors/runtime/memory/layout.js'

/** Creates a session whose fake host returns `shares` as the assignment and records the released partitions. */
function sessionWith(shares: Share[]): { session: ConsumerSession<string>; releases: Release[] } {
  const releases: Release[] = []
  const control = {
    joinGroup: async () => 1,
    groupShare: async () => shares,
    releasePartitions: async (_membership: unknown, released: Release[]) => void releases.push(...released),
    leaveGroup: async () => {},
  }
  const options = {
    client: { client: 0, control, memory: { words: new Int32Array(partitionAt(1)) } },
    groups: {
      life: 1,
      ended: async () => {},
      link: async () => {},
      writer: async () => ({ forTopic: () => ({ write: async () => {} }) }),
      listen: () => {},
      unlisten: () => {},
    },
    topic: { config: { name: 't', createdMs: 1, codec: 'utf8' }, partitions: [{ partition: 0, slot: 0 }] },
    group: 'g',
    checkpoint: 'each',
    from: 'start',
    fs: undefined,
    fileSystem: undefined,
    requireReadable: () => {},
  }
  return { session: new ConsumerSession<string>(options as unknown as SessionOptions), releases }
}

test('a partition is released if it is revoked before the session has seen its assignment', async () => {
  const { session, releases } = sessionWith([{ partition: 2, generation: 5, offset: 9, isRevoked: true }])
  await session.join({ notice: () => {}, end: async () => {} })
  expect(releases).toEqual([{ partition: 2, generation: 5 }])
  expect(session.held.places).toEqual([])
  expect(session.hasNotice).toBe(false)
})
