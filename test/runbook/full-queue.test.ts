// The remedies for a queue that has run out of room, on its disk or in its index.

import { execFile, spawnSync } from 'node:child_process'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, onTestFinished, test, vi } from 'vitest'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { walrusIn } from '../../packages/command/test/support/walrus-command.js'
import { openShared } from '../support/bundled.js'
import { advice } from './advice.js'
import { row } from './pages.js'

const canMount = spawnSync('unshare', ['-rm', 'mount', '-t', 'tmpfs', 'tmpfs', '/mnt']).status === 0
const disk = row('The disk is full')
const index = row('The index is')

test.runIf(canMount).each([
  ['the queue', 'plain'],
  ['another program', 'shared'],
])(`${disk.title}, because of %s: in a %s log, jobs run, and clearing makes room`, async (filler, kind) => {
  const script = fileURLToPath(new URL('./full-queue.js', import.meta.url))
  const remedy = disk.command('walrus queue clear').replace('QUEUE', 'mails')
  const command = [process.execPath, script, temporaryDirectory(), filler, kind, remedy]
  const running = promisify(execFile)('unshare', ['-rm', ...command])
  onTestFinished(() => void running.child.kill('SIGKILL'))
  const { stdout, stderr } = await running
  expect(advice('actors/log/queue/service/queue-warnings.ts', 'queue clear', stderr)).toBe(remedy)
  if (kind === 'shared') expect(stdout).toContain('The disk of mails is full')
})

test.runIf(canMount).each([
  ['beside a job of the largest size', 'large', 'plain'],
  ['beside a job of the largest size', 'large', 'node'],
  ['without inodes', 'inodes', 'plain'],
  ['without inodes', 'inodes', 'shared'],
  ['without inodes', 'inodes', 'node'],
])(`${disk.title}: %s, jobs run, and clearing makes room (%s, %s)`, async (_, name, kind) => {
  const script = fileURLToPath(new URL(`./full-queue-${name}.js`, import.meta.url))
  const running = promisify(execFile)('unshare', ['-rm', process.execPath, script, temporaryDirectory(), kind])
  onTestFinished(() => void running.child.kill('SIGKILL'))
  expect((await running).stdout).toBe('done\n')
})

test(`${index.title}: adds are refused, and work again once jobs have been cleared`, async () => {
  const warnings = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warnings.mockRestore())
  const cwd = temporaryDirectory()
  const mails = await (await openShared(path.join(cwd, 'data'))).queue<number>('mails')
  const inputs = Array.from({ length: 10_000 }, (_, input) => input)
  const headers = { 'walrus-queue': { dueAt: Date.now() + 86_400_000 } }
  await mails.topic.appendBatch(inputs)
  for (let count = 1; count < 200; count++) await mails.topic.appendBatch(inputs, { headers })
  await mails.add(1, { id: 'the last' })
  const refusal = await mails.add(2).catch((error) => error)
  expect(refusal).toMatchObject({ code: 'RESOURCE_EXHAUSTED' })

  const line = advice('actors/log/queue/protocol/messages.ts', 'queue clear', refusal.message)
  expect(line).toBe(index.command('walrus queue clear').replace('QUEUE', 'mails'))
  const { code, stderr } = await walrusIn(cwd, {}, line.replace('STATE', 'waiting').split(' ').slice(1))
  expect(code, stderr).toBe(0)
  mails.work((input) => input + 1)
  expect(await mails.result((await mails.add(2)).id)).toBe(3)
})
