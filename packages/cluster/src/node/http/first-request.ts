// Passes only the first request to Node's HTTP parser, which would otherwise allocate about 2 KiB for every request in a chunk.

import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'

const EMPTY_LINE = /\n\r?\n/

/**
 * Wraps the socket, and delivers only the request line and headers of its first request. If these exceed `bytesMax`, it calls `onOversized`
 * instead. Either way it then stops reading. Ending the stream closes the socket once the answer is sent.
 */
export function firstRequestOf(socket: Socket, bytesMax: number, onOversized: () => void): Duplex {
  const stream = new Duplex({
    read() {},
    write: (chunk: Buffer, _encoding, done) => void socket.write(chunk, () => done()),
    final: (done) => void socket.end(() => done()),
    destroy(error, done) {
      socket.destroy()
      done(error)
    },
  })
  let bytesLeft = bytesMax
  /** The end of the previous chunk, where the empty line after the headers may begin. */
  let tail = ''
  const onData = (chunk: Buffer): void => {
    const text = tail + chunk.toString('latin1', 0, bytesLeft)
    const match = EMPTY_LINE.exec(text)
    const bytes = (match === null ? text.length : match.index + match[0].length) - tail.length
    bytesLeft -= bytes
    tail = text.slice(-2)
    if (match !== null || bytesLeft === 0) socket.off('data', onData).pause()
    if (match === null && bytesLeft === 0) onOversized()
    else stream.push(chunk.subarray(0, bytes))
  }
  socket.on('data', onData)
  socket.on('end', () => stream.push(null))
  socket.on('close', () => stream.destroy())
  return stream.on('finish', () => stream.destroy())
}
