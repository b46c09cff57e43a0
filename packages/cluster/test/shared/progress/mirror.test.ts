// The bucket lacks a backlog, and one lasting fault meets its upload. After the manual's remedy, the bucket must have every healthy record
// in order within `STORED_MS`, although no caller waits for it.

import assert from 'node:assert/strict'
import { sleep } from '@walrus-log/actors/internal/runtime/timers.js'
import { expect, test } from 'vitest'
import { runSeeds } from '../../../../core/test/simulation/run-seeds.js'
import { below } from '../../../../core/test/support/random.js'
import { restore } from '../../../../store/test/mirror/mirrored-host.js'
import { STORE } from '../simulation/scene.js'
import {
  Backlog,
  FAULT_MS,
  idOf,
  PARTITIONS,
  type Process,
  partitionOf,
  SEGMENT_RECORDS,
  SLOW_SYNC_MS,
} from './backlog.js'

const RECORDS = 96
/** The manual's bound: the longest pause between two requests to a failing store, and `everyMs`. The upload is allowed two seconds. */
const STORED_MS = 5000 + STORE.everyMs + 2000
/** The manual's longest pause between two searches for a missing object. */
const SEARCH_MS = 30_000
/** The first sweep notices a missing object. */
const SWEEP_MS = 60_000

class Story {
  readonly backlog: Backlog
  /** The first is the owner. */
  processes: Process[] = []
  /** The offset before which each partition was trimmed. */
  readonly #trimmed = new Array<number>(PARTITIONS).fill(0)
  readonly #notes: string[] = []

  constructor(backlog: Backlog) {
    this.backlog = backlog
  }

  get last(): Process {
    return this.processes.at(-1)!
  }

  /** Stores some records, and appends as many again during an outage, which is still going on. */
  async begin(): Promise<void> {
    const { backlog } = this
    this.processes = [await backlog.start(), await backlog.start()]
    await backlog.in(this.last, async (walrus) => {
      await walrus.topic('orders', { codec: 'utf8', partitions: PARTITIONS, segmentEntries: SEGMENT_RECORDS })
      await walrus.topic('notes', { codec: 'utf8' })
      await walrus.topic('ballast', { codec: 'utf8', segmentEntries: 4 })
      await backlog.append(walrus, RECORDS)
      await walrus.stored()
    })
    backlog.host.stores.bucket.outage = 'transient'
    // The round that is under way must not have read the backlog.
    await this.note()
    await backlog.pass(2 * STORE.everyMs)
    await this.append()
  }

  append(): Promise<void> {
    return this.backlog.in(this.last, (walrus) => this.backlog.append(walrus, RECORDS))
  }

  /** Appends to a topic that has no damage. */
  async note(): Promise<void> {
    const note = `note ${this.#notes.length}`
    await this.backlog.in(this.last, async (walrus) => (await walrus.topic('notes')).append(note))
    this.#notes.push(note)
  }

  endOutage(): void {
    this.backlog.host.stores.bucket.heal()
  }

  /** Ends the outage, and lets the upload make a few requests. */
  async beginUpload(): Promise<void> {
    const { host, random } = this.backlog
    const { counts } = host.stores.bucket
    const puts = counts.put + 1 + below(random, 3)
    this.endOutage()
    await this.backlog.pass(STORED_MS, () => counts.put >= puts)
  }

  async restart(): Promise<void> {
    this.backlog.killAll()
    this.processes = [await this.backlog.start()]
  }

  /** Trims past the record's segment. */
  async trimPast(id: number): Promise<void> {
    const partition = partitionOf(id)
    const before = (Math.floor(this.backlog.offsets[id] / SEGMENT_RECORDS) + 1) * SEGMENT_RECORDS
    await this.backlog.in(this.last, async (walrus) => (await walrus.topic('orders')).trim({ partition, before }))
    this.#trimmed[partition] = before
  }

  /** While `orders` is damaged, the mirror must say so, and go on with the other topics. */
  async outlastDamage(): Promise<void> {
    this.endOutage()
    await this.backlog.pass(FAULT_MS)
    await this.note()
    await this.requireStored(STORED_MS, false)
    await assert.rejects(this.backlog.in(this.last, (walrus) => walrus.stored()))
    assert(this.#lastReport() === 'store-failed', 'the damage is reported')
  }

  #lastReport(): string | undefined {
    return this.last.sharer.events.findLast(({ type }) => type === 'store-failed' || type === 'store-recovered')?.type
  }

  async requireStored(withinMs: number, hasOrders = true): Promise<void> {
    const { backlog } = this
    const { clock, stores } = backlog.host
    await backlog.pass(withinMs)
    const storeClock = { nowMs: clock.nowMs, after: clock.after, random: backlog.random }
    const restored = await restore(stores.bucket.objects, storeClock)
    const valuesOf = (topic: string, partition: number) =>
      restored.get(topic)!.partitions[partition].records.map(({ value }) => value)
    assert.deepEqual(valuesOf('notes', 0), this.#notes, 'the bucket lacks notes')
    if (!hasOrders) return
    for (const [partition, first] of this.#trimmed.entries()) {
      const ids = backlog.offsets.flatMap((offset, id) => (partitionOf(id) === partition && offset >= first ? id : []))
      assert.deepEqual(valuesOf('orders', partition).map(idOf), ids, `the bucket lacks records of orders/${partition}`)
    }
    assert(this.#lastReport() !== 'store-failed', 'the recovery is reported')
  }
}

/** Each applies a fault and its remedy. */
const FAULTS: Record<string, (story: Story, backlog: Backlog) => Promise<void>> = {
  async 'a disk that another program has filled'(story, backlog) {
    backlog.host.disk.bytesFree = 0
    story.endOutage()
    // The upload needs no space.
    await story.requireStored(STORED_MS)
    await backlog.pass(FAULT_MS)
    backlog.host.disk.bytesFree = Number.POSITIVE_INFINITY
    await story.append()
  },

  async 'a disk that the log has filled'(story, backlog) {
    await backlog.in(story.last, (walrus) => backlog.fillDisk(walrus))
    await backlog.pass(FAULT_MS)
    const endsFirst = backlog.random() < 0.5
    if (endsFirst) await story.beginUpload()
    await backlog.in(story.last, async (walrus) => (await walrus.topic('ballast')).trim({ before: 'end' }))
    await story.append()
    story.endOutage()
  },

  async 'a damaged batch'(story, backlog) {
    const [id] = backlog.damageBatch(backlog.choose(RECORDS))
    await story.outlastDamage()
    await story.trimPast(id)
  },

  async 'a damaged batch in the open segment'(story, backlog) {
    const [id] = backlog.damageBatch(2 * RECORDS - 1 - below(backlog.random, PARTITIONS * SEGMENT_RECORDS))
    await story.outlastDamage()
    await backlog.in(story.last, async (walrus) => (await walrus.topic('orders')).alter({ segmentMs: 1000 }))
    await story.trimPast(id)
  },

  async 'a missing segment'(story, backlog) {
    const id = backlog.choose(RECORDS)
    const putBack = backlog.removeSegment(id)
    await story.outlastDamage()
    if (backlog.random() < 0.5) putBack()
    else await story.trimPast(id)
  },

  async 'a missing object'(story, backlog) {
    story.endOutage()
    await backlog.in(story.last, async (walrus) => {
      await (await walrus.topic('orders')).alter({ localRetention: { bytes: 1 } })
      await sleep(FAULT_MS)
    })
    const putBack = backlog.removeObjects()
    await backlog.pass(SWEEP_MS)
    await assert.rejects(
      backlog.in(story.last, (walrus) => walrus.stored()),
      { code: 'SEGMENT_CORRUPT' },
    )
    await story.append()
    putBack()
    await backlog.pass(SEARCH_MS)
  },

  async 'commits of 40 ms'(story, backlog) {
    backlog.slowSyncs()
    backlog.host.stores.bucket.faults.delayMsMax = SLOW_SYNC_MS
    story.endOutage()
    await story.append()
  },

  async 'a thread that stays blocked'(story, { host }) {
    host.suspend([host.owner!.main])
    await story.append()
    story.endOutage()
  },

  async 'a frozen owner'(story, backlog) {
    const owner = backlog.host.owner!
    await story.beginUpload()
    const resume = backlog.host.suspend([owner.main, owner.forwarder])
    await backlog.pass(FAULT_MS)
    if (backlog.random() < 0.5) resume()
    else backlog.host.kill(owner)
  },

  async 'several crashes of the owner'(story, backlog) {
    for (let crashes = 0; crashes < 5; crashes++) {
      await story.beginUpload()
      backlog.host.kill(backlog.host.owner!)
      story.processes = [...story.processes.filter(({ sharer }) => !sharer.main.isOver), await backlog.start()]
      await story.append()
    }
  },

  async 'a restart in the middle of the backlog'(story) {
    await story.beginUpload()
    await story.restart()
  },
}

test.each(Object.keys(FAULTS))('the mirror stores its backlog after %s', async (fault) => {
  const { failed } = await runSeeds({ from: 1, seeds: 1, only: 'progress/mirror' }, (seed, _counts, trace) =>
    Backlog.tell(seed, { store: STORE }, trace, async (backlog) => {
      const story = new Story(backlog)
      await story.begin()
      await FAULTS[fault](story, backlog)
      await story.requireStored(STORED_MS)
    }),
  )
  expect(failed).toEqual([])
})
