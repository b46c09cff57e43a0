// The folder in which the processes of a shared log find each other: its limit, its repair, and the mark against a second owner.

import { once } from 'node:events'
import fs from 'node:fs'
import net from 'node:net'
import path from 'node:path'
import type { SharedLogData } from '@walrus-log/actors/internal/log/forward/protocol/sharing.js'
import { fileIdOf, hasUnreliableLocks, lockDirectory } from '@walrus-log/core'
import { expect, onTestFinished, test, vi } from 'vitest'
import { encodeMessage } from '#cluster/net/wire/binary-protocol.js'
import { OwnerMark } from '#cluster/shared/owner-mark.js'
import { PROCESSES_MAX, VERSIONS } from '#cluster/shared/protocol.js'
import { machineOf } from '#cluster/shared/this-machine.js'
import { until } from '../../../core/test/support/waiting.js'
import { temporaryDirectory } from '../support/temporary.js'
import { kill, openShared, startSharer } from './sharers.js'

const folderOf = (directory: string): string => path.join(directory, 'default/.shared')

test('one process too many is told the limit, and gets in once another has left', { tags: 'deep' }, async () => {
  const directory = temporaryDirectory()
  await openShared(directory)
  const sockets: net.Socket[] = []
  onTestFinished(() => void sockets.map((socket) => socket.destroy()))
  while (sockets.length < PROCESSES_MAX - 1) {
    const socket = net.connect(path.join(folderOf(directory), 'socket'))
    socket.write(
      encodeMessage({ versions: VERSIONS, process: `${sockets.push(socket)}`, members: [], isPreferred: false }),
    )
    await once(socket, 'data')
  }
  await expect(openShared(directory)).rejects.toThrow(/^RESOURCE_EXHAUSTED: .* limit of 1024 processes/)
  await once(sockets[0].end(), 'close')
  await openShared(directory)
})

test('a deleted folder is made again, and running jobs go on, also through the next takeover', async () => {
  const directory = temporaryDirectory()
  const owner = await startSharer(directory)
  const workers = [await openShared(directory), await openShared(directory)]
  const topic = await workers[0].topic<number>('t', { codec: 'json', partitions: 2 })
  const started: number[] = []
  let finish!: () => void
  const finished = new Promise<void>((resolve) => {
    finish = resolve
  })
  const consumers = await Promise.all(workers.map(async (walrus) => (await walrus.topic<number>('t')).consumer('g')))
  const runs = consumers.map((consumer) => consumer.each(({ value }) => started.push(value) && finished))
  const shares = async () => (await topic.groups())[0]?.members.map(({ partitions }) => partitions.length)
  await until(async () => `${await shares()}` === '1,1')
  for (const partition of [0, 1]) await topic.producer({ partition }).append(partition)
  await until(() => started.length === 2)
  const before = fs.readdirSync(folderOf(directory)).sort()
  fs.rmSync(folderOf(directory), { recursive: true, maxRetries: 10 })
  await until(() => before.every((name) => fs.existsSync(path.join(folderOf(directory), name))))
  await (await openShared(directory)).close()
  expect(workers.flatMap(({ events }) => events)).toEqual([])
  await kill(owner)
  finish()
  await until(async () => (await topic.stats()).groups[0].lag === 0)
  await Promise.all([...consumers.map((consumer) => consumer.close()), ...runs])
  expect(started.sort()).toEqual([0, 1])
})

test('an idle process declares again that it has the log open, after the folder was deleted', async () => {
  const directory = temporaryDirectory()
  fs.mkdirSync(path.join(directory, '.shared'))
  const machine = machineOf({ directory, directoryId: fileIdOf(directory) } as SharedLogData)
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] })
  onTestFinished(() => void [machine.close(), vi.useRealTimers()])
  machine.declare('mirrored')
  fs.rmSync(path.join(directory, '.shared/mirrored'))
  vi.runOnlyPendingTimers()
  expect(machine.isDeclared('mirrored')).toBe(true)
})

function contested(): string {
  const directory = temporaryDirectory()
  fs.mkdirSync(path.join(directory, '.shared'))
  fs.writeFileSync(path.join(directory, '.shared/unreliable-locks'), '')
  return directory
}

test('where locks are unreliable, a living owner keeps a second one out, and a dead one does not', async () => {
  const directory = contested()
  const [first, second] = [new OwnerMark(directory), new OwnerMark(directory)]
  await first.take()
  const taking = second.take()
  first.check()
  await expect(taking).rejects.toThrow(/^LOCKED: .* stays out; .* a named volume/)
  await second.take()
  second.check()
  expect(() => first.check()).toThrow(/^LOCKED: .* has stopped writing/)
})

test('of two processes that claim together, one becomes the owner', async () => {
  const directory = contested()
  const results = await Promise.allSettled([new OwnerMark(directory).take(), new OwnerMark(directory).take()])
  expect(results.map(({ status }) => status)).toEqual(['rejected', 'fulfilled'])
})

test("an owner that finds another's mark stops, and claims before it opens the files again", async () => {
  const directory = temporaryDirectory()
  const walrus = await openShared(directory)
  const topic = await walrus.topic('t', { codec: 'json' })
  await topic.append('before')
  await new OwnerMark(path.join(directory, 'default')).take()
  await until(() => walrus.events.some(({ type }) => type === 'writer-ended'))
  expect(walrus.events[0]).toMatchObject({ error: { message: expect.stringMatching(/another process owns/) } })
  expect(fs.readdirSync(folderOf(directory))).toContain('unreliable-locks')
  expect(await topic.append('after')).toMatchObject({ offset: 1 })
})

test('an owner whose directory was replaced takes no mark in the new one for a second owner', async () => {
  const directory = temporaryDirectory()
  const walrus = await openShared(directory)
  fs.renameSync(path.join(directory, 'default'), path.join(directory, 'old'))
  fs.mkdirSync(folderOf(directory), { recursive: true })
  await new OwnerMark(path.join(directory, 'default')).take()
  await until(() => walrus.events.length > 0)
  expect(fs.readdirSync(folderOf(directory))).toEqual(['mark'])
  expect(walrus.events[0]).toMatchObject({ error: { message: expect.stringMatching(/moved, deleted or replaced/) } })
})

test.runIf(process.platform === 'linux')('a log on FUSE gets a warning', () => {
  const directory = temporaryDirectory()
  const statfs = vi.spyOn(fs, 'statfsSync').mockReturnValue({ type: 0x65735546 } as fs.StatsFs)
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => void [statfs.mockRestore(), warn.mockRestore()])
  expect(hasUnreliableLocks(directory)).toBe(true)
  lockDirectory(directory).release()
  expect(warn.mock.calls).toEqual([[expect.stringMatching(/a named volume$/), { code: 'WALRUS_UNRELIABLE_LOCKS' }]])
})
