import fs from 'node:fs'
import path from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { GroupService } from '#actors/log/groups/coordinator/group-service.js'
import { Walrus as OwnModules } from '#actors/walrus/walrus.js'
import { openLog, sendAll, temporaryDirectory } from '../log/fixture.js'

const GROUPS = 40
const RECORDS = 1000
/** Limit on commits during one compaction, so that the result does not depend on the machine's speed. */
const CONCURRENT_COMMITS_MAX = 2000

/** Returns a function to await before each commit. The function waits if too many commits have overlapped the current compaction. */
function throttleCommits(): () => Promise<void> | undefined {
  let compaction: Promise<void> | undefined
  let concurrentCommits = 0
  const { compactCursors } = GroupService.prototype
  const spy = vi.spyOn(GroupService.prototype, 'compactCursors').mockImplementation(function (this: GroupService) {
    const compacted = compactCursors.call(this)
    concurrentCommits = 0
    compaction = compacted.then(
      () => {},
      () => {},
    )
    return compacted
  })
  onTestFinished(() => spy.mockRestore())
  return () => (++concurrentCommits > CONCURRENT_COMMITS_MAX ? compaction : undefined)
}

test("the cursor log stays small over tens of thousands of commits, and keeps every group's cursor", async () => {
  const directory = temporaryDirectory()
  const walrus = await openLog(directory, {}, OwnModules)
  const topic = await walrus.topic<string>('t', { codec: 'utf8', partitions: 1 })
  const producer = topic.producer()
  await sendAll(
    producer,
    Array.from({ length: RECORDS }, (_none, index) => String(index)),
  )
  await producer.flush()
  const cursors = path.join(directory, 'default', '__cursors', '0')
  const sizes: number[] = []
  const wait = throttleCommits()
  await Promise.all(
    Array.from({ length: GROUPS }, async (_none, group) => {
      let seen = 0
      const consumer = topic.consumer(`g${group}`)
      for await (const { value } of consumer) {
        // Tens of thousands of assertions would take longer than the commits.
        const expected = String(seen++)
        if (value !== expected) expect(value).toBe(expected)
        if (group === 0 && seen % 50 === 0) sizes.push(bytesOf(cursors))
        if (seen === RECORDS - group) break
        await wait()
      }
      await consumer.commit()
    }),
  )
  await walrus.close()
  // A commit takes about 170 bytes, so without compaction the log would reach 6.8 MB.
  expect(Math.max(...sizes, bytesOf(cursors))).toBeLessThan(5 << 20)
  expect(firstOffset(cursors)).toBeGreaterThan(16_384)
  const again = await (await openLog(directory)).topic('t')
  const lags = new Map((await again.stats()).groups.map(({ group, lag }) => [group, lag]))
  expect(lags).toEqual(new Map(Array.from({ length: GROUPS }, (_none, group) => [`g${group}`, group])))
})

test('the cursor log is also compacted when consumers join and leave without committing', async () => {
  const directory = temporaryDirectory()
  const topic = await (await openLog(directory)).topic('t', { partitions: 64 })
  const cursors = path.join(directory, 'default', '__cursors', '0')
  let joins = 0
  do {
    const consumer = topic.consumer('g')
    expect(await consumer.read()).toEqual([])
    await consumer.close()
  } while (firstOffset(cursors) === 0 && ++joins < 1500)
  expect(firstOffset(cursors)).toBeGreaterThan(0)
})

function bytesOf(directory: string): number {
  let bytes = 0
  for (const name of fs.readdirSync(directory)) {
    // Compaction may delete the file at any time.
    bytes += fs.statSync(path.join(directory, name), { throwIfNoEntry: false })?.size ?? 0
  }
  return bytes
}

function firstOffset(directory: string): number {
  return Math.min(
    ...fs
      .readdirSync(directory)
      .filter((name) => name.endsWith('.log'))
      .map((name) => Number.parseInt(name, 10)),
  )
}
