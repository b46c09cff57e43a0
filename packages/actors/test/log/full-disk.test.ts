import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import path from 'node:path'
import { describe, expect, onTestFinished, type TestContext, test } from 'vitest'
import type { Topic, WalrusError } from '#actors/index.js'
import { expectRefusal, openLog, readValues, temporaryDirectory } from './fixture.js'

// These tests fill a real 2 MiB file system. They are skipped without permission to mount one.

const DISK_BYTES = 2 * 1024 * 1024

function smallDisk({ skip }: TestContext, bytes = DISK_BYTES): string {
  const directory = temporaryDirectory()
  try {
    execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${bytes}`, 'tmpfs', directory], { stdio: 'ignore' })
  } catch {
    skip('no disk can be mounted here')
  }
  // These hooks run in reverse order, so the log is closed before the unmount.
  onTestFinished(() => void execFileSync('umount', ['-l', directory]))
  return directory
}

/** Fills the file system to the last byte. */
function fill(directory: string): void {
  const file = fs.openSync(path.join(directory, `filler-${Math.random()}`), 'w')
  try {
    for (let bytes = 64 * 1024; bytes >= 1;) {
      try {
        fs.writeSync(file, new Uint8Array(bytes))
      } catch {
        bytes = Math.floor(bytes / 2)
      }
    }
  } finally {
    fs.closeSync(file)
  }
}

/** Appends until the disk is full, and returns the acknowledged values. */
async function appendUntilFull(topic: Topic<string>): Promise<string[]> {
  const producer = topic.producer()
  const kept: string[] = []
  for (let number = 0; ; number++) {
    const value = `${number} ${'x'.repeat(20_000)}`
    try {
      await producer.append(value)
      kept.push(value)
    } catch (error) {
      expect(error).toMatchObject({ code: 'DISK_FULL', cause: { code: 'ENOSPC' } })
      await producer.close().catch((refusal: WalrusError) => expect(refusal.code).toBe('DISK_FULL'))
      return kept
    }
  }
}

// A `disk` topic seals its segments as they fill. An `os` topic tries to seal them later, when the disk is already full.
describe.each(['disk', 'os', 'none'] as const)('a topic with durability %s on a full disk', (durability) => {
  test('can be trimmed, and then accepts records again', async (context) => {
    const directory = smallDisk(context)
    const walrus = await openLog(directory, { durability })
    const topic = await walrus.topic<string>('t', { codec: 'utf8', segmentBytes: 100_000 })
    const kept = await appendUntilFull(topic)
    fill(directory)
    expect(await readValues(topic)).toEqual(kept)
    const [{ first, next }] = await topic.trim({ before: 'end' })
    expect(first).toBe(next)
    await topic.producer().append('again')
    expect(await readValues(topic)).toEqual(['again'])
  })

  test('can be reopened, read and trimmed', async (context) => {
    const directory = smallDisk(context)
    const walrus = await openLog(directory, { durability })
    const kept = await appendUntilFull(await walrus.topic<string>('t', { codec: 'utf8', segmentBytes: 100_000 }))
    await walrus.close().catch(() => {})
    fill(directory)
    const again = await openLog(directory, { durability })
    const topic = await again.topic<string>('t')
    expect(await readValues(topic)).toEqual(kept)
    await topic.trim({ before: kept.length - 1, partition: 0 })
    expect(await readValues(topic)).toEqual(kept.slice(-1))
    await again.close()
    const last = await openLog(directory, { durability })
    expect(await readValues(await last.topic<string>('t'))).toEqual(kept.slice(-1))
  })
})

test('operations that need space on a full disk fail with DISK_FULL and have no effect', async (context) => {
  // The cursors' reserve takes as much again.
  const directory = smallDisk(context, 2 * DISK_BYTES)
  const walrus = await openLog(directory)
  const topic = await walrus.topic<string>('t', { codec: 'utf8', segmentBytes: 100_000 })
  await topic.producer().append('there')
  fill(directory)
  await expectRefusal(walrus.topic('other'), 'DISK_FULL')
  await expectRefusal(walrus.topic('t', { segmentEntries: 5 }), 'DISK_FULL')
  await expectRefusal(topic.producer({ producerId: 'n' }).ready(), 'DISK_FULL')
  await expectRefusal(topic.consumer('g').read(), 'DISK_FULL')
  expect(await readValues(topic)).toEqual(['there'])
  for (const name of fs.readdirSync(directory)) {
    if (name.startsWith('filler')) fs.rmSync(path.join(directory, name))
  }
  const producer = topic.producer({ producerId: 'n' })
  await producer.append('named')
  expect(producer.lastSequence).toBe(0)
  expect(await topic.consumer('g').read()).toHaveLength(2)
  await walrus.topic('other')
})
