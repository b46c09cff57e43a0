// Processes that have only the directory in common: containers with one volume, and different users.

import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import { fileURLToPath } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'
import { valuesOf } from '../support/numbers.js'
import { temporaryDirectory } from '../support/temporary.js'
import { kill, openShared } from './sharers.js'

const SCRIPT = fileURLToPath(new URL('./isolated.js', import.meta.url))
/** Each container has its own process ids, network, mounts and host name. */
const UNSHARE = ['--map-root-user', '--pid', '--net', '--mount', '--uts', '--ipc', '--kill-child']
const hasContainers = spawnSync('unshare', [...UNSHARE, 'mount', '--bind', SCRIPT, SCRIPT]).status === 0
const GROUP = 60_000
const canBeOthers = spawnSync(process.execPath, ['--check', SCRIPT], { uid: 60_001, gid: GROUP }).status === 0

async function start(file: string, words: string[]) {
  const child = spawn(file, words, { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] })
  onTestFinished(() => kill(child))
  const exited = once(child, 'exit').then(() => ['it exited'])
  const answer = async () => (await Promise.race([once(child, 'message'), exited]))[0]
  const append = (value: string) => child.send(value) && answer()
  return { child, append, opening: await answer() }
}

function inContainer(volume: string, mountPoint: string) {
  const script = 'mount --bind "$1" "$2" && exec "$3" "$4" "$2"'
  return start('unshare', [...UNSHARE, 'sh', '-c', script, 'sh', volume, mountPoint, process.execPath, SCRIPT])
}

const asUser = (directory: string, uid: number, gid: number) =>
  start(process.execPath, [SCRIPT, directory, `${uid}:${gid}`])

test.runIf(hasContainers)('containers share a volume under different paths, and each is process 1', async () => {
  const volume = temporaryDirectory()
  const first = await inContainer(volume, temporaryDirectory())
  const second = await inContainer(volume, temporaryDirectory())
  expect([first.opening, second.opening]).toEqual(['open', 'open'])
  expect([await first.append('a'), await second.append('b')]).toEqual([0, 1])
  await kill(first.child)
  expect(await second.append('c')).toBe(2)
  expect(await valuesOf(await (await openShared(volume)).topic('t'))).toEqual(['a', 'b', 'c'])
})

test.runIf(canBeOthers)(
  "the users of the directory's group take over from each other, and no other user gets in",
  async () => {
    const directory = temporaryDirectory()
    fs.chownSync(directory, 60_001, GROUP)
    fs.chmodSync(directory, 0o775)
    const first = await asUser(directory, 60_001, GROUP)
    const second = await asUser(directory, 60_002, GROUP)
    expect([first.opening, second.opening]).toEqual(['open', 'open'])
    expect([await first.append('a'), await second.append('b')]).toEqual([0, 1])
    expect((await asUser(directory, 60_003, GROUP + 1)).opening).toMatch(/INVALID_ARGUMENT.*write permission/)
    await kill(first.child)
    expect(await second.append('c')).toBe(2)
    expect(await (await asUser(directory, 60_001, GROUP)).append('d')).toBe(3)
  },
)
