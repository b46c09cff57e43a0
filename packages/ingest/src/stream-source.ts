import { constants, createReadStream, openSync } from 'node:fs'
import { stat } from 'node:fs/promises'
import { Socket } from 'node:net'
import { addAbortSignal, type Readable } from 'node:stream'
import { PeekingSource } from './peeking-source.js'

/** Reads a named pipe as a non-blocking socket. A blocking read cannot be cancelled, and would even prevent the process from exiting. */
export async function openStream(path: string): Promise<Readable> {
  // Except on Linux, a non-blocking read reports EOF on a pipe that has no writer yet.
  if (process.platform !== 'linux' || !(await stat(path)).isFIFO()) return createReadStream(path)
  const fd = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK)
  return new Socket({ fd, readable: true, writable: false })
}

export class StreamSource extends PeekingSource {
  readonly #stream: Readable
  readonly #signal: AbortSignal | undefined
  readonly #pieces: AsyncIterator<Buffer>
  #piece: Buffer = Buffer.alloc(0)
  #isEnd = false

  constructor(stream: Readable, signal: AbortSignal | undefined) {
    super()
    this.#stream = stream
    this.#signal = signal
    if (signal) addAbortSignal(signal, stream)
    this.#pieces = stream[Symbol.asyncIterator]()
  }

  protected override async arrivalOfMore(): Promise<void> {
    while (this.#piece.length === 0 && !this.#isEnd) {
      try {
        const { value, done } = await this.#pieces.next()
        if (done) this.#isEnd = true
        else this.#piece = value
      } catch (error) {
        if (!this.#signal?.aborted) throw error
        this.#isEnd = true
      }
    }
  }

  protected override async readMore(space: Uint8Array): Promise<number> {
    await this.arrivalOfMore()
    const bytesRead = this.#piece.copy(space)
    this.#piece = this.#piece.subarray(bytesRead)
    return bytesRead
  }

  override async close(): Promise<void> {
    this.#stream.destroy()
  }
}
