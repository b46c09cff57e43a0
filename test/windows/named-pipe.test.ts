// Runs the code for Windows' named pipes over Unix sockets. A stranger here can read the folder and use any socket, but writes no file.

import { createHash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import fs from 'node:fs'
import net from 'node:net'
import path from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { namedPipe, UNPROVEN_MAX } from '#cluster/shared/named-pipe.js'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'

const REFUSED = { code: 'ECONNREFUSED' }
const closed = (socket: net.Socket) => new Promise((resolve) => socket.resume().once('close', resolve))

function scene() {
  // No handshake times out unless a test says so.
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  onTestFinished(() => void vi.useRealTimers())
  const [folder, prefix] = [temporaryDirectory(), temporaryDirectory() + path.sep]
  const pipe = namedPipe(prefix)
  const accepted: net.Socket[] = []
  const kept = (socket: net.Socket): net.Socket => {
    onTestFinished(() => void socket.destroy())
    return socket.on('error', () => {})
  }
  const name = (): string => fs.readFileSync(path.join(folder, 'socket'), 'latin1')
  const listen = async () => {
    const listener = await pipe.listen(folder, 8, (socket) => accepted.push(kept(socket).pipe(socket)))
    onTestFinished(listener.stop)
    return listener
  }
  return {
    folder,
    accepted,
    name,
    listen,
    connect: async (onread?: net.OnReadOpts) => kept(await pipe.connect(folder, onread)),
    stranger: () => kept(net.connect(prefix + name())),
    /** Lets an owner end, and takes its name. */
    async squat(onSocket: (socket: net.Socket) => void) {
      ;(await listen()).stop()
      const server = net.createServer((socket) => onSocket(kept(socket)))
      onTestFinished(() => void server.close())
      await once(server.listen(prefix + name()), 'listening')
    },
  }
}

describe.runIf(process.platform === 'linux')('a named pipe', () => {
  it('carries only the bytes of its users, outlasts the time limit of the handshake, and leaves no file', async () => {
    const { folder, listen, connect } = scene()
    fs.writeFileSync(path.join(folder, 'left.ticket'), '')
    await listen()
    const socket = await connect()
    const buffer = Buffer.alloc(16)
    let onText: (text: string) => void
    const callback = (bytes: number): boolean => {
      onText(buffer.toString('latin1', 0, bytes))
      return true
    }
    const direct = await connect({ buffer, callback })
    vi.runAllTimers()
    socket.write('one')
    expect(String(await once(socket, 'data'))).toBe('one')
    direct.write('two')
    expect(await new Promise((resolve) => (onText = resolve))).toBe('two')
    expect(fs.readdirSync(folder)).toEqual(['socket'])
  })

  it('connects however long the thread pool takes', async () => {
    const { listen, connect } = scene()
    await listen()
    for (const name of ['writeFile', 'access', 'rm'] as const) {
      const call = fs.promises[name] as (...args: unknown[]) => Promise<void>
      const slow = vi
        .spyOn(fs.promises, name)
        .mockImplementation((...args: unknown[]) => call(...args).then(() => void vi.runAllTimers()))
      onTestFinished(() => slow.mockRestore())
    }
    expect((await connect()).destroyed).toBe(false)
  })

  it('connects while a virus scanner holds the new files', async () => {
    const { listen, connect } = scene()
    await listen()
    const busy = Object.assign(new Error('in use'), { code: 'EBUSY' })
    onTestFinished(() => void vi.restoreAllMocks())
    vi.spyOn(fs, 'renameSync').mockThrow(busy)
    for (const name of ['unlink', 'rm'] as const) vi.spyOn(fs.promises, name).mockRejectedValue(busy)
    expect((await connect()).destroyed).toBe(false)
  })

  it('admits no reader of the folder, not even with the name of a waiting ticket', async () => {
    const { folder, accepted, name, listen, stranger } = scene()
    await listen()
    const secret = randomBytes(32)
    const hash = createHash('sha256').update(name()).update(secret).digest('hex').slice(0, 32)
    fs.writeFileSync(path.join(folder, `${hash}.ticket`), '')
    for (const bytes of [hash, name(), randomBytes(32), Buffer.concat([secret, Buffer.alloc(1_000_000)])]) {
      const socket = stranger()
      socket.write(bytes)
      await closed(socket)
      expect(socket.bytesRead).toBe(0)
    }
    expect(accepted).toEqual([])

    const [client, replay] = [stranger(), stranger()]
    client.write(secret)
    await once(client, 'data')
    replay.write(secret)
    await closed(replay)
    expect(accepted).toHaveLength(1)
  })

  it('holds few silent connections, and only for a while, and they keep no client out', async () => {
    const { listen, stranger, connect } = scene()
    await listen()
    const [oldest, ...others] = Array.from({ length: UNPROVEN_MAX }, stranger).map(closed)
    await connect()
    await oldest
    vi.runAllTimers()
    await Promise.all(others)
  })

  it('admits nobody once it has stopped', async () => {
    const { listen, stranger, connect } = scene()
    const listener = await listen()
    const waiting = closed(stranger())
    await connect()
    listener.stop()
    await waiting
  })

  it.each([
    ['answers like an owner', (socket: net.Socket) => socket.write(Buffer.of(1))],
    ['disconnects', (socket: net.Socket) => socket.destroy()],
    ['is silent', () => vi.runAllTimers()],
  ])('does not trust a stranger who has taken the name and %s', async (_, act) => {
    const { folder, squat, connect } = scene()
    await squat((socket) => socket.once('data', () => act(socket)))
    const callback = vi.fn(() => true)
    await expect(connect()).rejects.toMatchObject(REFUSED)
    await expect(connect({ buffer: Buffer.alloc(16), callback })).rejects.toMatchObject(REFUSED)
    expect(callback).not.toHaveBeenCalled()
    expect(fs.readdirSync(folder)).toEqual(['socket'])
  })

  it('gives up on a pipe that stays busy, so that its client can take over', async () => {
    const { folder, listen, connect } = scene()
    await listen()
    const busy = vi.spyOn(net, 'connect').mockImplementation(() => {
      setImmediate(() => vi.runAllTimers())
      return new net.Socket()
    })
    onTestFinished(() => busy.mockRestore())
    await expect(connect()).rejects.toMatchObject({ code: 'ETIMEDOUT' })
    expect(fs.readdirSync(folder)).toEqual(['socket'])
  })

  it('cannot be relayed from an old name to the next owner', async () => {
    const { folder, accepted, name, listen, squat, stranger, connect } = scene()
    let next: net.Socket
    await squat((socket) => socket.pipe(next).pipe(socket))
    const old = name()
    await listen()
    next = stranger()
    // As if the client had read the file just before the next owner wrote it.
    fs.writeFileSync(path.join(folder, 'socket'), old)
    await expect(connect()).rejects.toMatchObject(REFUSED)
    expect(accepted).toEqual([])
  })

  it.each(['', '../elsewhere'])('is not looked for under the name %j', async (name) => {
    const { folder, connect } = scene()
    fs.writeFileSync(path.join(folder, 'socket'), name)
    await expect(connect()).rejects.toMatchObject(REFUSED)
  })
})
