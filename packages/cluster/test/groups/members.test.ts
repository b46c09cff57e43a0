// Seeded stories of members that join, block, run again and leave, and of questions to them, while coordinators are replaced.

import assert from 'node:assert/strict'
import { setImmediate } from 'node:timers/promises'
import type { Attendance, DistantMember } from '@walrus-log/actors/internal/log/forward/protocol/destination.js'
import { type Cursors, CursorTable, REPAIR_MS, WalrusError } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { Heartbeats } from '#cluster/client/heartbeats.js'
import { GroupCoordinator, LONG_POLL_MS } from '#cluster/groups/coordinator.js'
import { SESSION_TIMEOUT_MS } from '#cluster/groups/session-timeout.js'
import { hasEnoughSeeds, newCounts, runSeeds, type TortureCounts } from '../../../core/test/simulation/run-seeds.js'
import { below, type Random, randomOf } from '../../../core/test/support/random.js'
import { VirtualClock } from '../../../core/test/support/virtual-clock.js'

const KEY = { group: 'g', topic: 't', createdMs: 1 }
const TIMEOUT_MS = 2000
const SETTLED_MS = 3 * SESSION_TIMEOUT_MS
/** Covers the delays of a write and of the heartbeats that pass a partition on. */
const HANDOVER_MS = 2000

interface Member {
  state: DistantMember
  blockedSinceMs: number | undefined
  /** Continues the member's thread. */
  unblock: () => void
}

class Story {
  readonly #clock = new VirtualClock()
  readonly #random: Random
  readonly #counts: TortureCounts
  readonly #partitions: number
  readonly #table = new CursorTable()
  readonly #members = new Map<number, Member>()
  /** The member that was given each generation of each partition. */
  readonly #owners = new Map<string, number>()
  /** The members that have carried out each repair, by its offset. */
  readonly #repairs: number[][] = []
  readonly #tasks: Promise<unknown>[] = []
  readonly #heartbeats = new Heartbeats(async (wanted) => {
    await this.#delay()
    const member = wanted()
    return member === undefined ? null : this.#coordinator.attend(member, this.#partitions).catch(() => null)
  })
  #coordinator!: GroupCoordinator
  #version = 0
  #ids = 0
  /** The longest time for which a thread was blocked before it ran again. The group may tolerate twice that. */
  #endedMsMax = 0

  constructor(seed: number, counts: TortureCounts) {
    this.#random = randomOf(seed)
    this.#counts = counts
    this.#partitions = 1 + below(this.#random, 6)
    this.#replaceCoordinator()
  }

  async run(): Promise<void> {
    for (let step = 0; step < 40; step++) {
      this.#disturb()
      await this.#pass(below(this.#random, 2500))
      if (step % 10 === 9) await this.#checkSettled()
    }
    for (const member of this.#members.values()) member.unblock()
    await this.#checkSettled()
    for (const id of this.#members.keys()) this.#leave(id)
    await this.#pass(SETTLED_MS)
    await Promise.all(this.#tasks)
    assert.equal(this.#clock.pending, 0, 'no timer is left')
  }

  #disturb(): void {
    const [id, member] = [...this.#members][below(this.#random, this.#members.size)] ?? []
    const event = below(this.#random, 12)
    if (member === undefined || (event < 2 && this.#members.size < 4)) this.#start(this.#join())
    else if (event < 5) member.blockedSinceMs ??= this.#clock.nowMs()
    else if (event < 7) member.unblock()
    else if (event === 7) this.#leave(id!)
    else if (event === 8) this.#replaceCoordinator()
    else this.#start(this.#repair())
  }

  /** The task's failure is reported at the end. */
  #start(task: Promise<void>): void {
    task.catch(() => {})
    this.#tasks.push(task)
  }

  /** Behaves as a consumer's thread does: it releases revoked partitions and answers questions, unless it is blocked. */
  async #join(): Promise<void> {
    const id = ++this.#ids
    const blockedTimeoutMs = below(this.#random, 3) > 0 ? TIMEOUT_MS : undefined
    const state = {
      ...KEY,
      id,
      from: 'start',
      ends: null,
      shares: null,
      released: [],
      asked: [],
      blockedTimeoutMs,
    } as const
    let resume = (): void => {}
    const unblock = (): void => {
      this.#endedMsMax = Math.max(this.#endedMsMax, blockedMs())
      member.blockedSinceMs = undefined
      resume()
    }
    const member: Member = { state, blockedSinceMs: undefined, unblock }
    const blockedMs = (): number => this.#clock.nowMs() - (member.blockedSinceMs ?? this.#clock.nowMs())
    this.#members.set(id, member)
    while (this.#members.has(id)) {
      const attendance = await this.#heartbeats.attend(member.state, () => ({ blockedMs: blockedMs() }))
      if (member.blockedSinceMs !== undefined)
        await new Promise<void>((resolve) => {
          resume = resolve
        })
      if (attendance !== undefined) this.#apply(member, attendance)
    }
  }

  #apply(member: Member, { shares, isAssigned, questions = [] }: Attendance): void {
    const { id, asked } = member.state
    for (const { partition, generation } of shares) {
      const grant = `${partition}/${generation}`
      assert.equal(this.#owners.get(grant) ?? id, id, `generation ${grant} has one owner`)
      this.#owners.set(grant, id)
    }
    for (const { id: question, question: what } of questions) {
      if (asked!.includes(question) || what.kind === 'list') continue
      this.#repairs[what.offset].push(id)
      this.#start(this.#delay().then(() => this.#coordinator.answer({ member: id, id: question, answer: 'done' })))
    }
    const released = shares.filter(({ isRevoked }) => isRevoked)
    const kept = shares.filter(({ isRevoked }) => !isRevoked)
    member.state = { ...member.state, shares: kept, released, isAssigned, asked: questions.map(({ id }) => id) }
  }

  async #repair(): Promise<void> {
    const offset = this.#repairs.push([]) - 1
    const question = { kind: 'fail', partition: below(this.#random, this.#partitions), offset } as const
    const startMs = this.#clock.nowMs()
    const answer = await this.#coordinator.ask({ ...KEY, question }, this.#partitions)
    assert.ok(this.#clock.nowMs() <= startMs + REPAIR_MS, 'a question ends in time')
    const outcome = answer === null ? 'not yet' : answer.silent.length > 0 ? 'silent' : answer.repair
    this.#count(outcome)
    if (outcome === 'done') assert.equal(this.#repairs[offset].length, 1, 'a reported repair was done')
    await this.#clock.sleep(SESSION_TIMEOUT_MS)
    assert.ok(
      this.#repairs[offset].length <= (outcome === 'done' || outcome === 'silent' ? 1 : 0),
      `after '${outcome}'`,
    )
  }

  #leave(id: number): void {
    this.#members.get(id)!.unblock()
    this.#members.delete(id)
    this.#heartbeats.forget(id)
    // Otherwise its session times out.
    if (below(this.#random, 2) === 0) this.#coordinator.leave(id)
  }

  #replaceCoordinator(): void {
    let isDeposed = false
    const write: Cursors['write'] = async (cursors) => {
      await this.#delay()
      if (isDeposed) throw new WalrusError('CLOSED', 'deposed')
      for (const cursor of cursors) this.#table.maybeTake({ ...cursor, version: this.#version++ })
    }
    this.#depose()
    const coordinator = new GroupCoordinator({
      machine: {
        after: (ms, action) => this.#clock.after(ms, action),
        nowMs: () => this.#clock.nowMs(),
        random: this.#random,
      },
      cursors: { table: this.#table, write, catchUp: async () => {} },
      claimed: this.#clock.sleep(SESSION_TIMEOUT_MS),
      endsOf: async () => ({ first: 0, next: 0 }),
    })
    this.#coordinator = coordinator
    this.#depose = () => {
      isDeposed = true
      coordinator.close(new WalrusError('CLOSED', 'deposed'))
    }
  }

  #depose = (): void => {}

  async #list() {
    const listed = (await this.#coordinator.groups('t'))[0]?.assignments ?? []
    return listed.map(({ id, ...shown }) => ({ ...this.#members.get(id)!, ...shown }))
  }

  /** A blocked member can become overdue at any time, so this waits for a handover that has just begun. */
  async #settle(): Promise<void> {
    const blockedOwners = async (): Promise<number> =>
      (await this.#list()).filter(({ blockedMs, partitions }) => blockedMs !== undefined && partitions.length > 0)
        .length
    await this.#pass(SETTLED_MS + TIMEOUT_MS + LONG_POLL_MS - HANDOVER_MS)
    let before: number
    do {
      before = await blockedOwners()
      await this.#pass(HANDOVER_MS)
    } while ((await blockedOwners()) < before)
  }

  async #checkSettled(): Promise<void> {
    await this.#settle()
    const members = await this.#list()
    assert.equal(members.length, this.#members.size, 'a blocked member stays in its group')
    const running = members.filter(({ blockedSinceMs }) => blockedSinceMs === undefined)
    for (const { blockedSinceMs, blockedMs } of members)
      assert.equal(blockedMs === undefined, blockedSinceMs === undefined)
    if (running.length === 0) return
    const blocked = members.filter(({ blockedSinceMs }) => blockedSinceMs !== undefined)
    const sizes = running.map(({ partitions }) => partitions.length)
    if (blocked.every(({ partitions }) => partitions.length === 0))
      assert.ok(Math.max(...sizes) - Math.min(...sizes) <= 1, `the shares are even: ${sizes}`)
    for (const { state, partitions, blockedSinceMs, blockedMs } of members) {
      if (blockedSinceMs === undefined)
        assert.deepEqual(
          state.shares?.map(({ partition }) => partition),
          partitions,
        )
      else if (state.blockedTimeoutMs !== undefined && blockedMs! > 2 * this.#endedMsMax + 2 * TIMEOUT_MS)
        assert.deepEqual(partitions, [], 'an overdue member has no partition')
      else if (partitions.length > 0) this.#count('kept while blocked')
    }
    assert.equal(
      members.flatMap(({ partitions }) => partitions).length,
      this.#partitions,
      'each partition has an owner',
    )
    if (blocked.length > 0) this.#count('settled with a blocked member')
  }

  #count(what: string): void {
    this.#counts.faults.set(what, (this.#counts.faults.get(what) ?? 0) + 1)
  }

  #delay(): Promise<void> {
    return this.#clock.sleep(1 + below(this.#random, below(this.#random, 8) === 0 ? 400 : 10))
  }

  async #pass(ms: number): Promise<void> {
    const endMs = this.#clock.nowMs() + ms
    for (await setImmediate(); this.#clock.nextMs <= endMs; await setImmediate()) this.#clock.take().action?.()
    this.#clock.moveTo(endMs)
  }
}

test('blocked members give way and return, and a repair reaches its member at most once', async () => {
  const usual = { from: 1, seeds: 30, only: 'groups/members' }
  const { failed, counts } = await runSeeds(usual, (seed, counts) => new Story(seed, counts).run())
  expect(failed).toEqual([])
  if (!hasEnoughSeeds(counts, usual.seeds)) return
  const outcomes = ['done', 'kept while blocked', 'not yet', 'settled with a blocked member', 'silent']
  expect([...counts.faults.keys()]).toEqual(expect.arrayContaining(outcomes))
})

test('a member that becomes overdue just before a check passes its partition on (seed 865158910)', async () => {
  const counts = newCounts()
  await new Story(865158910, counts).run()
  expect(counts.faults.get('settled with a blocked member')).toBeGreaterThan(0)
})
