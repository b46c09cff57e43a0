import type { Attendance, DistantMember } from '@walrus-log/actors/internal/log/forward/protocol/destination.js'
import { type Cursors, CursorTable, cursorEnd, type OffsetBounds, PoolGauges, WalrusError } from '@walrus-log/core'
import { describe, expect, test } from 'vitest'
import { GroupCoordinator, LONG_POLL_MS } from '#cluster/groups/coordinator.js'
import { SESSION_TIMEOUT_MS } from '#cluster/groups/session-timeout.js'
import { VirtualClock } from '../../../core/test/support/virtual-clock.js'

const NEWCOMER = {
  group: 'g',
  topic: 't',
  createdMs: 1,
  from: 'start',
  ends: null,
  shares: null,
  released: [],
} as const
const ENDS: OffsetBounds = { first: 0, next: 0 }
const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

/** A client that sends the next heartbeat after each answer, and releases revoked partitions at once. */
interface Member {
  told: Attendance | undefined
  moves: Attendance['moves']
  errors: unknown[]
  isDead: boolean
}

/** One group and its coordinator, in virtual time. */
class Group {
  readonly #clock = new VirtualClock()
  readonly #partitions: number
  readonly coordinator: GroupCoordinator
  readonly table = new CursorTable()
  catchUp = async (): Promise<void> => {}
  endsOf = async (): Promise<OffsetBounds> => ENDS

  constructor(partitions: number) {
    const { table } = this
    let version = 0
    const write: Cursors['write'] = async (cursors) => {
      for (const cursor of cursors) table.maybeTake({ ...cursor, version: version++ })
    }
    this.#partitions = partitions
    this.coordinator = new GroupCoordinator({
      machine: this.#clock,
      cursors: { table, write, catchUp: () => this.catchUp() },
      claimed: Promise.resolve(),
      endsOf: () => this.endsOf(),
    })
  }

  async join(id: number): Promise<Member> {
    const member: Member = { told: undefined, moves: [], errors: [], isDead: false }
    void this.#sendHeartbeats(member, { ...NEWCOMER, id })
    await this.pass(10)
    return member
  }

  async #sendHeartbeats(member: Member, first: DistantMember): Promise<void> {
    for (let state = first; !member.isDead; await this.sleep(1)) {
      const told = await this.coordinator.attend(state, this.#partitions).catch((error) => {
        member.errors.push(error)
      })
      if (!told) continue
      member.told = told
      member.moves.push(...told.moves)
      state = { ...state, ...told, released: told.shares.filter(({ isRevoked }) => isRevoked) }
    }
  }

  sleep(ms: number): Promise<void> {
    return this.#clock.sleep(ms)
  }

  /** Suspends the coordinator and its members. Their timers then fire late, and the sessions' timers before the next heartbeats. */
  suspend(ms: number): void {
    this.#clock.moveTo(this.#clock.nowMs() + ms)
  }

  async pass(ms: number): Promise<void> {
    const endMs = this.#clock.nowMs() + ms
    for (await turn(); this.#clock.nextMs <= endMs; await turn()) this.#clock.take().action?.()
    this.#clock.moveTo(endMs)
  }
}

const partitionsOf = ({ told }: Member): number[] | undefined => told?.shares.map(({ partition }) => partition)

describe('a group coordinator', () => {
  test('warns of a group that takes most memberships, and keeps room for other groups', async () => {
    const warnings: string[] = []
    const coordinator = new GroupCoordinator({
      machine: { nowMs: () => 0, after: () => ({ cancel() {} }), random: Math.random },
      // No grant ever ends, so that the members cost no rebalances.
      cursors: { table: new CursorTable(), write: () => new Promise(() => {}), catchUp: async () => {} },
      claimed: Promise.resolve(),
      endsOf: async () => ENDS,
      pools: new PoolGauges((message) => warnings.push(message)),
    })
    const refused: number[] = []
    const attend = (id: number, group: string): void =>
      void coordinator.attend({ ...NEWCOMER, id, group, shares: [] }, 1).catch(() => refused.push(id))
    for (let id = 0; id < 10_000; id++) attend(id, 'leaky')
    await turn()
    attend(10_000, 'leaky')
    attend(10_001, 'other')
    await turn()
    expect(refused).toEqual([10_000])
    expect(warnings).toEqual([expect.stringContaining("group 'leaky' of topic 't', with 8000")])
  })

  test.each([
    [{ offset: 9 }, 5],
    [{ offset: 2, marks: { end: 9, open: [2, 3], retries: [], failed: 0, dead: 0 } }, 2],
  ])(
    'rewinds a cursor that is past the end of its partition before granting the partition, and reports the move (%j)',
    async (cursor, offset) => {
      const group = new Group(1)
      const key = { group: 'g', topic: 't', createdMs: 1, partition: 0 }
      group.table.maybeTake({ ...key, ...cursor, generation: 1, version: 0 })
      group.endsOf = async () => ({ first: 0, next: 5 })
      const { told, moves } = await group.join(1)
      expect([told?.shares[0].offset, cursorEnd(group.table.get(key)!)]).toEqual([offset, 5])
      expect(moves).toEqual([{ partition: 0, from: 9, to: 5, reason: 'data-loss' }])
    },
  )

  test('keeps its members while an attempt to grant a partition fails and then hangs, and grants it after the outage', async () => {
    const group = new Group(1)
    const [first, second] = [await group.join(1), await group.join(2)]
    let attempts = 0
    group.endsOf = async () => {
      if (attempts++ === 0) throw new WalrusError('NOT_CONNECTED', 'the leader is away')
      await group.sleep(3 * SESSION_TIMEOUT_MS)
      return ENDS
    }
    first.isDead = true
    group.coordinator.leave(1)
    await group.pass(2 * SESSION_TIMEOUT_MS)
    expect(await group.coordinator.groups('t')).toMatchObject([{ members: 1 }])
    await group.pass(SESSION_TIMEOUT_MS + LONG_POLL_MS)
    expect([partitionsOf(second), second.errors, attempts]).toEqual([[0], [], 2])
  })

  test.each([1, 4])(
    'reports a member as assigned only after it has taken over the partitions of a member that just died (partitions: %i)',
    async (count) => {
      const group = new Group(count)
      const crashed = await group.join(1)
      expect(crashed.told?.isAssigned).toBe(true)
      crashed.isDead = true
      const next = await group.join(2)
      for (let ms = 0; partitionsOf(next)?.length !== count; ms += 100) {
        expect([next.told?.isAssigned, ms <= SESSION_TIMEOUT_MS]).toEqual([false, true])
        await group.pass(100)
      }
      expect(next.told?.isAssigned).toBe(true)
    },
  )

  test('does not count its own pause against its members', async () => {
    const group = new Group(2)
    const members = [await group.join(1), await group.join(2)]
    await group.pass(2 * LONG_POLL_MS)
    const shares = members.map(({ told }) => told!.shares)
    group.suspend(12 * SESSION_TIMEOUT_MS)
    await group.pass(2 * SESSION_TIMEOUT_MS)
    expect(members.map(({ told }) => told!.shares)).toEqual(shares)
  })

  test('honors the claims that were waiting for it, even if its start took longer than the wait for claims', async () => {
    const group = new Group(2)
    // Each claim reads the commits that have arrived since the last one did.
    let reads = 0
    group.catchUp = () => group.sleep(10 * ++reads)
    const claims = [0, 1].map((partition) => {
      const share = { partition, generation: 1, offset: 0, isRevoked: false }
      group.table.maybeTake({ group: 'g', topic: 't', createdMs: 1, ...share, version: partition })
      return { ...NEWCOMER, id: partition, shares: [share] }
    })
    const told = Promise.all(claims.map((claim) => group.coordinator.attend(claim, 2)))
    await group.pass(LONG_POLL_MS)
    expect((await told).map((attendance) => attendance!.shares)).toEqual(claims.map(({ shares }) => shares))
  })

  test('removes a dead member, and no other, even if it is always late', async () => {
    const group = new Group(2)
    const [living, dead] = [await group.join(1), await group.join(2)]
    await group.pass(2 * LONG_POLL_MS)
    const [share] = living.told!.shares
    dead.isDead = true
    for (let turn = 0; turn < 8; turn++) {
      group.suspend(2 * SESSION_TIMEOUT_MS)
      await group.pass(10)
    }
    expect(living.told!.shares).toEqual([share, expect.objectContaining({ partition: 1 })])
  })

  test.each([
    [1, []],
    [4, [2, 3]],
  ])(
    'reports a second member as assigned within two heartbeats if the first is alive (partitions: %i)',
    async (count, partitions) => {
      const group = new Group(count)
      await group.join(1)
      const next = await group.join(2)
      await group.pass(2 * LONG_POLL_MS)
      expect([next.told?.isAssigned, partitionsOf(next)]).toEqual([true, partitions])
    },
  )
})

test.each([2, 3, 8])(
  'a call that outlasts blockedTimeoutMs ends among %i members, and a later hang still moves',
  async (size) => {
    const group = new Group(1)
    const owners: number[] = []
    let callMs = 5000
    let isHandled = false
    const run = async (id: number): Promise<void> => {
      let state: DistantMember = { ...NEWCOMER, id, blockedTimeoutMs: 1000 }
      const beat = async (blockedMs: number): Promise<void> => {
        void group.coordinator.attend({ ...state, blockedMs }, 1).then((told) => {
          state = { ...state, ...told }
        })
        await group.sleep(LONG_POLL_MS + 1)
      }
      for (;;) {
        await beat(0)
        const [share] = state.shares ?? []
        if (share === undefined || isHandled) continue
        owners.push(id)
        for (let blockedMs = 1000; blockedMs <= callMs; blockedMs += 1000) await beat(blockedMs)
        isHandled ||= state.shares![0]?.generation === share.generation
      }
    }
    for (let id = 1; id <= size; id++) void run(id)
    await group.pass(30_000)
    expect(isHandled).toBe(true)
    // It moves at most once a second, until its first owner runs again.
    expect(owners.length).toBeLessThanOrEqual(Math.min(size, 1 + callMs / 1000))
    await group.pass(10 * 60_000)
    owners.length = 0
    callMs = Number.POSITIVE_INFINITY
    isHandled = false
    await group.pass(5000)
    expect(owners.length).toBeGreaterThan(1)
  },
)

test.each<[string, Partial<DistantMember>]>([
  ['is blocked', { shares: [], blockedMs: 5000 }],
  ['is cut off', { shares: [], isCutOff: true }],
  ['has blocked while it joined the last one', { shares: null, blockedMs: 5000 }],
])('a new coordinator gives no partition to a member that %s', async (_what, state) => {
  const group = new Group(2)
  const running = await group.join(1)
  const owned = running.told!.shares
  // Its next heartbeat arrives only after the running member could have released a partition.
  void group.coordinator.attend({ ...NEWCOMER, id: 2, ...state }, 2)
  await group.pass(100)
  const [{ assignments }] = await group.coordinator.groups('t')
  expect(assignments!.map(({ partitions }) => partitions)).toEqual([[0, 1], []])
  expect(running.told!.shares).toEqual(owned)
})
