// The creation of a log and of a topic, with each fault at each call.

import path from 'node:path'
import {
  loadLogId,
  maybeCommitStage,
  newTopicConfig,
  remoteOf,
  stageTopic,
  syncIfCommitted,
  TopicStore,
} from '@walrus-log/core'
import { describe, expect, test } from 'vitest'
import { type OpeningCalls, openingCalls } from '#actors/log/common/opening-calls.js'
import { type OpenTopicFiles, stagingTopics } from '#actors/log/host/writable/staged-topics.js'
import { checkState, STATE_FILE } from '../../../core/dist/log/state-file.js'
import { verifyLog } from '../../../core/dist/verify/verify-log.js'
import { randomOf } from '../../../core/test/support/random.js'
import { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'

const LOG = path.resolve('/data/default')
const DEFAULTS = { durability: 'disk' } as const
const PARTITIONS = ['0', '1']
const OUTCOMES = 16

const prepare = (disk: SimulatedDisk): unknown => openingCalls(disk, LOG).prepare({ opening: 1, pid: 1, openedMs: 1 })

function emptyDisk(seed = 1): SimulatedDisk {
  const disk = new SimulatedDisk(randomOf(seed))
  disk.makeDirectory(LOG)
  disk.calls = 0
  return disk
}

function newLog(seed = 1): SimulatedDisk {
  const disk = emptyDisk(seed)
  prepare(disk)
  return Object.assign(disk, { calls: 0, looks: 0 })
}

function openerOf(disk: SimulatedDisk): OpenTopicFiles {
  const calls = openingCalls(disk, LOG)
  return stagingTopics(remoteOf<OpeningCalls>(async (name, args) => Reflect.apply(calls[name], undefined, args)))
}

const create = (disk: SimulatedDisk) => openerOf(disk)('orders', { partitions: PARTITIONS.length }, DEFAULTS)
const topicsOf = (disk: SimulatedDisk): string[] => new TopicStore(disk, LOG).list().map(({ name }) => name)
const leftoversOf = (disk: SimulatedDisk): string[] => disk.list(LOG).filter((name) => name.startsWith('.deleted-'))

function afterPowerFailures(disk: SimulatedDisk, check: (after: SimulatedDisk) => void): void {
  const random = randomOf(disk.calls)
  for (let outcome = 0; outcome < OUTCOMES; outcome++) {
    const after = disk.clone()
    after.losePower(random)
    check(after)
  }
}

function expectWhole(disk: SimulatedDisk): void {
  expect(new TopicStore(disk, LOG).get('orders').partitions).toBe(PARTITIONS.length)
  for (const partition of PARTITIONS) {
    expect(disk.list(path.join(LOG, 'orders', partition))).toEqual([STATE_FILE])
    checkState(disk, path.join(LOG, 'orders', partition))
  }
}

describe('a new topic', () => {
  test('is durable with its partitions once it has been created', async () => {
    const disk = newLog()
    expect(await create(disk)).toMatchObject({ isNew: true, isStaged: true, config: { name: 'orders' } })
    expect(leftoversOf(disk)).toEqual([])
    afterPowerFailures(disk, expectWhole)
    expect(await create(disk)).toMatchObject({ isNew: false })
  })

  test('is whole or absent after a kill at any call, and durable if the next writer finds it', async () => {
    const found = new Set<boolean>()
    for (let call = 1, hasDied = true; hasDied; call++) {
      const disk = newLog(call)
      disk.dieAt = call
      await create(disk).catch(() => {})
      hasDied = disk.isDead
      disk.dieAt = undefined
      disk.restart()
      const expectWholeOrAbsent = (after: SimulatedDisk): void => {
        if (after.exists(path.join(LOG, 'orders'))) expectWhole(after)
        else expect(topicsOf(after)).toEqual([])
        expect([...verifyLog({ fs: after, directory: LOG, nowMs: 1 })].flatMap(({ findings }) => findings)).toEqual([])
      }
      expectWholeOrAbsent(disk)
      afterPowerFailures(disk, expectWholeOrAbsent)
      // Every release begins with this.
      new TopicStore(disk, LOG).finishDeletions()
      expect(leftoversOf(disk)).toEqual([])
      const exists = topicsOf(disk).length > 0
      afterPowerFailures(disk, exists ? expectWhole : expectWholeOrAbsent)
      if (hasDied) found.add(exists)
    }
    expect(found).toEqual(new Set([false, true]))
  })

  test.each(['error', 'disk full', 'short write', 'look error'] as const)(
    'is durable after the fault "%s" at any call, at the latest when the call has been repeated',
    async (fault) => {
      const calm = newLog()
      await create(calm)
      let placed = 0
      for (let call = 1; call <= Math.max(calm.calls, calm.looks); call++) {
        const disk = newLog(call)
        disk.planned = { call, fault }
        const { isStaged } = await create(disk).catch(() => create(disk))
        if (disk.wasPlaced) placed++
        disk.planned = undefined
        expect(leftoversOf(disk)).toEqual([])
        afterPowerFailures(disk, isStaged ? expectWhole : (after) => expect(topicsOf(after)).toEqual(['orders']))
      }
      expect(placed).toBeGreaterThan(2)
    },
  )

  test('is refused if the sync of its name fails', async () => {
    const disk = newLog()
    disk.coming.set('directory sync error', 1 + PARTITIONS.length)
    await expect(create(disk)).rejects.toThrow('EIO')
  })

  test('is created in place if the disk has room only for its settings', async () => {
    const disk = Object.assign(newLog(), { bytesFree: 600 })
    expect((await create(disk)).isStaged).toBeUndefined()
    expect(leftoversOf(disk)).toEqual([])
    afterPowerFailures(disk, (after) => expect(topicsOf(after)).toEqual(['orders']))
  })

  test('keeps a folder that was made for it', async () => {
    const disk = newLog()
    disk.makeDirectory(path.join(LOG, 'orders', 'lost+found'))
    expect(await create(disk)).toMatchObject({ isNew: true })
    expect(disk.list(path.join(LOG, 'orders')).sort()).toEqual(['lost+found', 'topic.json'])
  })

  test('keeps its stage while another topic is created in a folder that exists', async () => {
    const disk = newLog()
    const calls = openingCalls(disk, LOG)
    disk.makeDirectory(path.join(LOG, 'other'))
    stageTopic(disk, LOG, newTopicConfig('orders', { partitions: PARTITIONS.length }, { ...DEFAULTS, createdMs: 1 }))
    calls.openTopic('other', {}, DEFAULTS)
    expect(maybeCommitStage(disk, LOG, 'orders')).toBe(true)
    syncIfCommitted(disk, LOG, 'orders')
    afterPowerFailures(disk, expectWhole)
  })

  test('is created together with others, except one whose name differs only in case', async () => {
    const disk = newLog()
    const open = openerOf(disk)
    const ends = await Promise.allSettled(['a', 'b', 'A'].map((name) => open(name, {}, DEFAULTS)))
    expect(ends).toMatchObject([
      { value: { isStaged: true, config: { name: 'a' } } },
      { value: { isStaged: true, config: { name: 'b' } } },
      { reason: { code: 'INVALID_ARGUMENT' } },
    ])
    afterPowerFailures(disk, (after) => expect(topicsOf(after)).toEqual(['a', 'b']))
  })
})

describe('a new log', () => {
  test('keeps its id and its watermarks through a power failure', () => {
    const disk = newLog()
    const id = loadLogId(disk, LOG)
    expect(id).toBeDefined()
    afterPowerFailures(disk, (after) => {
      expect(loadLogId(after, LOG)).toBe(id)
      expect(after.list(LOG).sort()).toEqual(['.partitions', 'log.id', 'watermarks'])
    })
  })

  test.each(['kill', 'error', 'disk full'] as const)(
    'is completed by the next open after a %s at any call',
    (fault) => {
      const calm = emptyDisk()
      prepare(calm)
      for (let call = 1; call <= calm.calls; call++) {
        const disk = Object.assign(emptyDisk(call), fault === 'kill' ? { dieAt: call } : { planned: { call, fault } })
        try {
          prepare(disk)
        } catch (error) {
          expect(error).toMatchObject({ code: fault === 'disk full' ? 'ENOSPC' : 'EIO' })
        }
        const expectCompleted = (after: SimulatedDisk): void => {
          prepare(after)
          expect(after.list(LOG).sort()).toEqual(['.partitions', 'log.id', 'watermarks'])
          expect(loadLogId(after, LOG)).toBeDefined()
        }
        afterPowerFailures(disk, expectCompleted)
        expectCompleted(disk.clone())
      }
    },
  )
})
