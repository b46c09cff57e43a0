import { Duplex } from 'node:stream'
import { expect, test, vi } from 'vitest'
import { Channel, MESSAGE_BYTES_MAX } from '#actors/walrus/processes/channel.js'

interface Calls {
  echo(value: unknown): unknown
  fail(thrown: unknown): void
}

/** Two ends, between which the bytes arrive in pieces of this size. */
function connected(pieceBytes: number) {
  const pipes: Duplex[] = [1, 0].map((other) => {
    let written: Buffer[] = []
    const deliver = (): void => {
      const bytes = Buffer.concat(written)
      written = []
      for (let at = 0; at < bytes.length; at += pieceBytes) pipes[other].push(bytes.subarray(at, at + pieceBytes))
    }
    return new Duplex({
      read() {},
      write(chunk, _, done) {
        if (written.push(chunk) === 1) setImmediate(deliver)
        done()
      },
    })
  })
  const onInvalid = vi.fn()
  const handlers = { echo: (value: unknown) => value, fail: (thrown: unknown) => Promise.reject(thrown) }
  const [channel] = pipes.map((pipe) => new Channel<Calls, Calls>(pipe, handlers, onInvalid))
  return { channel, pipes, onInvalid }
}

test.each([1, 3, 7, 1000, 1_000_000])(
  'calls get their own answers if the pipe delivers %i bytes at a time',
  async (bytes) => {
    const { channel, onInvalid } = connected(bytes)
    const values = [undefined, null, 2 ** 53, 'é'.repeat(900), Buffer.alloc(3000, 7), { nested: [1.5] }]
    const failed = [undefined, 'text', 7].map((thrown) => channel.ask('fail', thrown).catch((error) => [error]))
    expect(await Promise.all(values.map((value) => channel.ask('echo', value)))).toEqual(values)
    expect(await Promise.all(failed)).toEqual([[undefined], ['text'], [7]])
    expect(onInvalid).not.toHaveBeenCalled()
  },
)

test.each([
  ['is too long', Buffer.from(Uint32Array.of(MESSAGE_BYTES_MAX + 1).buffer)],
  ['is no message', Buffer.of(1, 0, 0, 0, 5)],
  ['answers no call', Buffer.of(4, 0, 0, 0, 0x93, 9, 0xc2, 0)],
])('a frame that %s ends the channel', async (_, frame) => {
  const { pipes, onInvalid } = connected(100)
  pipes[0].push(frame)
  await vi.waitFor(() => expect([onInvalid.mock.calls.length, pipes[0].destroyed]).toEqual([1, true]))
})

test('a close rejects the open calls and all later ones', async () => {
  const { channel, pipes } = connected(100)
  pipes[1].pause()
  const open = channel.ask('echo', 1)
  channel.close('gone')
  await expect(open).rejects.toBe('gone')
  await expect(channel.ask('echo', 2)).rejects.toBe('gone')
})
