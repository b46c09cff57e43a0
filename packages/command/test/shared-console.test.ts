import { once } from 'node:events'
import path from 'node:path'
import { Walrus } from '@walrus-log/actors'
import { isLockHeld, lockHolder } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { kill, openShared, startSharer } from '../../cluster/test/shared/sharers.js'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { call } from '../../console/test/support/http.js'
import { startWalrus, walrus } from './support/walrus-command.js'

test('walrus console joins a shared log, follows a takeover, and keeps no lock once the applications have ended', async () => {
  const dir = temporaryDirectory()
  const directory = path.join(dir, 'default')
  const owner = await startSharer(dir)
  const application = await openShared(dir)
  const jobs = await application.topic('jobs', { codec: 'json' })
  await jobs.append({ report: 7 })
  const consumer = jobs.consumer('workers')
  const handling = consumer.each((_record, { signal }) => once(signal, 'abort'), { deadLetters: 'jobs.dead' })
  const command = startWalrus(['console', '--dir', dir, '--json'])
  await expect.poll(() => command.output.stdout).toContain('\n')
  const { url } = JSON.parse(command.output.stdout)
  const group = { topic: 'jobs', group: 'workers' }
  const inFlight = async () => (await call(url, 'inFlight', group)).result?.records
  const running = [{ state: 'running', value: { text: '{"report":7}' }, member: { pid: process.pid } }]
  await expect.poll(inFlight).toMatchObject(running)
  expect((await call(url, 'overview')).result.knowsMembers).toBe(true)
  expect((await call(url, 'process')).result.own).toBeUndefined()
  const listed = await walrus(['group', 'in-flight', 'jobs', 'workers', '--dir', dir])
  expect(listed.stdout).toContain('0/0 = {"report":7}')

  await kill(owner)
  await expect.poll(() => lockHolder(directory)).toBe(process.pid)
  await expect.poll(inFlight).toMatchObject(running)
  expect((await call(url, 'failNow', { ...group, partition: 0, offset: 0 })).result).toEqual({ isDone: true })

  await consumer.close()
  await handling
  await application.close()
  // The page goes on polling.
  await expect.poll(async () => (await call(url, 'overview')).result.knowsMembers).toBe(false)
  expect(isLockHeld(directory)).toBe(false)
  await (await Walrus.open(dir, { writers: 'inline' })).close()
  command.child.kill('SIGINT')
  expect(await command.ended).toMatchObject({ code: 0, stderr: '' })
})
