// Tests how a topic's history is affected if the log is opened once with a clock that is far ahead.

import { syncBuiltinESMExports } from 'node:module'
import os from 'node:os'
import { leaderEpochAfterLoss } from '@walrus-log/core'
import { expect, onTestFinished, test, vi } from 'vitest'
import { openLog, temporaryDirectory } from './fixture.js'

const DAY_MS = 86_400_000

test("a clock past 2094 does not push the leader epoch beyond Kafka's 31 bits", () => {
  expect(leaderEpochAfterLoss(9, Date.UTC(2099, 0))).toBe(10)
})

test('reboots are still detected after the log was opened with a clock that was a year ahead', async () => {
  const directory = temporaryDirectory()
  const { now } = Date
  const date = vi.spyOn(Date, 'now')
  const uptime = vi.spyOn(os, 'uptime')
  syncBuiltinESMExports()
  onTestFinished(() => {
    vi.restoreAllMocks()
    syncBuiltinESMExports()
  })
  async function reasonsAt(day: number, bootDay: number): Promise<string[]> {
    date.mockImplementation(() => now() + day * DAY_MS)
    uptime.mockReturnValue(((day - bootDay) * DAY_MS) / 1000)
    const reasons: string[] = []
    const walrus = await openLog(directory, {
      durability: 'os',
      onEvent: (event) => void (event.type === 'log-diverged' && reasons.push(event.reason)),
    })
    await walrus.topic('orders')
    await walrus.close()
    return reasons
  }
  await reasonsAt(0, -1)
  await reasonsAt(365, 364)
  expect(await reasonsAt(2, 1)).toEqual(['reboot'])
  expect(await reasonsAt(3, 1)).toEqual([])
  expect(await reasonsAt(5, 4)).toEqual(['reboot'])
})
