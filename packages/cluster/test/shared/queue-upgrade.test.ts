// An older process is played by a bare socket, or by its lock. The tests in `released` use the real releases.

import { once } from 'node:events'
import fs from 'node:fs'
import net from 'node:net'
import path from 'node:path'
import type { Walrus } from '@walrus-log/actors'
import { tryLockFile } from '@walrus-log/core'
import { describe, expect, onTestFinished, test } from 'vitest'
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

/** Each feature, the version of the release before it, that release's lock on `LOCK`, and a first use. */
const FEATURES = [
  {
    feature: 'queues',
    version: 1,
    locked: { start: 0, length: 0 },
    use: (walrus: Walrus): Promise<unknown> => walrus.queue('jobs'),
  },
  {
    feature: 'revised-jobs',
    version: 2,
    locked: { start: 0, length: 1 },
    use: async (walrus: Walrus): Promise<unknown> => (await walrus.queue('jobs')).remove('job'),
  },
  {
    feature: 'buffers',
    version: 3,
    locked: { start: 2, length: 1 },
    use: (walrus: Walrus): Promise<unknown> => walrus.topic('rows', { bufferBytes: 1024 }),
  },
]

/** The settings of all topics, including the internal ones. */
const settingsIn = (directory: string): string =>
  fs
    .readdirSync(path.join(directory, 'default'))
    .map((name) => path.join(directory, 'default', name, 'topic.json'))
    .filter((file) => fs.existsSync(file))
    .map((file) => fs.readFileSync(file, 'utf8'))
    .join()

describe.each(FEATURES)('the first use of $feature', ({ feature, version, locked, use }) => {
  test('waits for the older processes to end, and then every owner keeps them out', async () => {
    const directory = temporaryDirectory()
    const [owner, other] = [await openShared(directory), await openShared(directory)]
    const earlier = await greetAs(version, directory)
    for (const walrus of [owner, other]) await expect(use(walrus)).rejects.toThrow(/UNKNOWN_MESSAGE.*finish the deploy/)
    expect(settingsIn(directory)).not.toContain(feature)
    const later = await greetAs(version, directory)
    expect(later.welcome).toMatchObject({ version })
    for (const { socket } of [earlier, later]) socket.destroy()
    await expect.poll(() => use(other)).toBeDefined()
    expect(settingsIn(directory)).toContain(feature)
    const refusal = {
      versions: [version + 1, VERSIONS[1]],
      refusal: { code: 'FORMAT_VERSION', message: expect.stringContaining(`lacks (${feature})`) },
    }
    expect((await greetAs(version, directory)).welcome).toMatchObject(refusal)
    await owner.close()
    await other.topics()
    expect((await greetAs(version, directory)).welcome).toMatchObject(refusal)
  })

  test.runIf(process.platform === 'linux')('also waits for one that is not connected', async () => {
    const directory = temporaryDirectory()
    const [, other] = [await openShared(directory), await openShared(directory)]
    const earlier = await fs.promises.open(path.join(directory, 'default/LOCK'), 'r+')
    onTestFinished(() => earlier.close())
    expect(tryLockFile(earlier.fd, locked)).toBe(true)
    await expect(use(other)).rejects.toThrow(/UNKNOWN_MESSAGE.*finish the deploy/)
    expect(settingsIn(directory)).not.toContain(feature)
    await earlier.close()
    await use(other)
  })
})
