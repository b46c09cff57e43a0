// An older process is played by a bare socket, or by its lock.

import { once } from 'node:events'
import fs from 'node:fs'
import net from 'node:net'
import path from 'node:path'
import { tryLockFile } from '@walrus-log/core'
import { expect, onTestFinished, test } from 'vitest'
import { decodeLocal, encodeMessage } from '#cluster/net/wire/binary-protocol.js'
import { FrameReader } from '#cluster/net/wire/frame-reader.js'
import { VERSIONS } from '#cluster/shared/protocol.js'
import { temporaryDirectory } from '../support/temporary.js'
import { openShared } from './sharers.js'

async function greetAs(version: number, directory: string) {
  const socket = net.connect(path.join(directory, 'default/.shared/socket'))
  onTestFinished(() => void socket.destroy())
  socket.write(encodeMessage({ versions: [1, version], process: 'earlier', members: [], isPreferred: false }))
  const [chunk] = await once(socket, 'data')
  const frames = new FrameReader(chunk.length)
  frames.add(chunk)
  return { socket, welcome: decodeLocal(frames.next()!) }
}

/** The settings of all topics, including the internal ones. */
const settingsIn = (directory: string): string =>
  fs
    .readdirSync(path.join(directory, 'default'))
    .map((name) => path.join(directory, 'default', name, 'topic.json'))
    .filter((file) => fs.existsSync(file))
    .map((file) => fs.readFileSync(file, 'utf8'))
    .join()

test.each([1, 2, 3])('the owner refuses a process of version %i, which is older than 0.9.0', async (version) => {
  const directory = temporaryDirectory()
  await openShared(directory)
  expect((await greetAs(version, directory)).welcome).toEqual({ versions: VERSIONS, pid: process.pid })
})

test.runIf(process.platform === 'linux').each([
  ['0.6.0', { start: 0, length: 0 }],
  ['0.7.0', { start: 0, length: 1 }],
  ['0.8.0', { start: 2, length: 1 }],
])('the first use of a feature waits until a process of %s has closed the log', async (_, locked) => {
  const directory = temporaryDirectory()
  const [, other] = [await openShared(directory), await openShared(directory)]
  const use = () => other.topic('rows', { bufferBytes: 1024 })
  const earlier = await fs.promises.open(path.join(directory, 'default/LOCK'), 'r+')
  onTestFinished(() => earlier.close())
  expect(tryLockFile(earlier.fd, locked)).toBe(true)
  await expect(use()).rejects.toThrow(/UNKNOWN_MESSAGE.*older than walrus 0.9.0.*; stop or upgrade that process/)
  expect(settingsIn(directory)).not.toContain('buffers')
  await earlier.close()
  await use()
  expect(settingsIn(directory)).toContain('buffers')
})
