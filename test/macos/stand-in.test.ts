import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, onTestFinished, test } from 'vitest'
import { kill } from '../../packages/cluster/test/shared/sharers.js'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { startWalrus } from '../../packages/command/test/support/walrus-command.js'

const here = (name: string): string => fileURLToPath(new URL(name, import.meta.url))
const STAND_IN = { NODE_OPTIONS: `--require ${JSON.stringify(here('macos-stand-in.cjs'))}` }

async function answerOf(child: ChildProcess, request?: string): Promise<unknown> {
  if (request !== undefined) child.send(request)
  return (await Promise.race([once(child, 'message'), once(child, 'exit')]))[0]
}

async function startMember(directory: string, TMPDIR: string): Promise<ChildProcess> {
  const child = fork(here('member.js'), [directory], { execArgv: [], env: { ...process.env, ...STAND_IN, TMPDIR } })
  onTestFinished(() => kill(child))
  expect(await answerOf(child)).toBe('darwin')
  return child
}

describe.runIf(process.platform === 'linux')('under the stand-in for macOS', () => {
  test('a shared log with a long path has queues, commands that join, and takeovers', async () => {
    const [directory, temporary] = [path.join(temporaryDirectory(), 'x'.repeat(100)), temporaryDirectory()]
    const owner = await startMember(directory, temporary)
    const other = await startMember(directory, temporary)
    expect(await answerOf(other, 'first')).toEqual([0, 'did first'])
    await kill(owner)
    expect(await answerOf(other, 'second')).toEqual([1, 'did second'])

    // This temporary folder is too long for a link to the socket.
    const env = { ...STAND_IN, TMPDIR: directory }
    const describeGroup = () => startWalrus(['group', 'describe', 'orders', 'receipts', '--dir', directory], { env })
    await expect.poll(async () => (await describeGroup().ended).stdout).toMatch(new RegExp(`\\b${other.pid}\\b`))

    // macOS cleans the temporary folder, which has the owner's link.
    const links = fs.readdirSync(temporary)
    expect(links).not.toEqual([])
    for (const name of links) fs.rmSync(path.join(temporary, name), { recursive: true })
    expect(await answerOf(other, 'close')).toBe(0)
  })
})
