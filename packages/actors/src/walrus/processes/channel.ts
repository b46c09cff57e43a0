// Calls in both directions over a pipe. A frame is a length of four bytes, and that much msgpack.
//
// Node's own channel serializes each message with V8, which costs several times as much. A handler's libraries would also write to it.

import type { Duplex } from 'node:stream'
import { WalrusError } from '@walrus-log/core'
import { Packr } from '../../runtime/messages/packr.js'
import { sendableOf, type Thrown, thrownOf } from '../remote-call.js'

/** Four times the largest record. */
export const MESSAGE_BYTES_MAX = 256 * 1024 * 1024
const LENGTH_BYTES = 4
/** msgpackr's flag that leaves room for this many bytes before its result. */
const WITH_ROOM_FOR_LENGTH = 2048 | LENGTH_BYTES
/** The id of a call that wants no answer. */
const NO_ANSWER = 0

export type ArgsOf<Call> = Call extends (...args: infer Args) => unknown ? Args : never
export type ResultOf<Call> = Call extends (...args: never[]) => infer Result ? Result : never
export type Handlers<Calls> = {
  [Name in keyof Calls]: (...args: ArgsOf<Calls[Name]>) => ResultOf<Calls[Name]> | Promise<ResultOf<Calls[Name]>>
}

type Message = [id: number, name: string, args: unknown[]] | [id: number, hasThrown: boolean, value: unknown]

const packr = new Packr({ useRecords: false })

export function tooLargeToSend(): WalrusError {
  const message = `with isolation: 'process', the input and the output of a call can each have at most ${MESSAGE_BYTES_MAX} bytes; use smaller batches`
  return new WalrusError('RECORD_TOO_LARGE', message)
}

/** One end of the pipe. Bytes that it hands out are views of a received chunk, so copy those that are kept. */
export class Channel<Theirs, Ours> {
  readonly #pipe: Duplex
  readonly #handlers: Handlers<Ours>
  readonly #asked = new Map<number, { resolve(value: never): void; reject(error: unknown): void }>()
  #lastId = NO_ANSWER
  #closed: { reason: unknown } | undefined
  /** What has arrived of the next frame, and how much must before it is worth another look. */
  #chunks: Buffer[] = []
  #bytes = 0
  #bytesWanted = LENGTH_BYTES

  /** After `onInvalid`, nothing more is read. The caller learns in another way that the other end is gone. */
  constructor(pipe: Duplex, handlers: Handlers<Ours>, onInvalid: () => void) {
    this.#pipe = pipe
    this.#handlers = handlers
    pipe.on('error', () => {})
    pipe.on('data', (chunk: Buffer) => {
      try {
        this.#read(chunk)
      } catch {
        pipe.destroy()
        onInvalid()
      }
    })
  }

  get bytesWaiting(): number {
    return this.#pipe.writableLength
  }

  /** Rejects with what the other end has thrown, or with the reason of `close`. Throws `RECORD_TOO_LARGE`, and has then sent nothing. */
  ask<Name extends keyof Theirs & string>(name: Name, ...args: ArgsOf<Theirs[Name]>): Promise<ResultOf<Theirs[Name]>> {
    if (this.#closed !== undefined) return Promise.reject(this.#closed.reason)
    const id = ++this.#lastId
    this.#send([id, name, args])
    return new Promise((resolve, reject) => this.#asked.set(id, { resolve, reject }))
  }

  tell<Name extends keyof Theirs & string>(name: Name, ...args: ArgsOf<Theirs[Name]>): void {
    this.#send([NO_ANSWER, name, args])
  }

  close(reason: unknown): void {
    this.#closed = { reason }
    for (const { reject } of this.#asked.values()) reject(reason)
    this.#asked.clear()
  }

  #send(message: Message): void {
    const frame = packr.pack(message, WITH_ROOM_FOR_LENGTH)
    if (frame.length - LENGTH_BYTES > MESSAGE_BYTES_MAX) throw tooLargeToSend()
    frame.writeUInt32LE(frame.length - LENGTH_BYTES)
    if (this.#pipe.writable) this.#pipe.write(frame)
  }

  #read(chunk: Buffer): void {
    this.#chunks.push(chunk)
    this.#bytes += chunk.length
    if (this.#bytes < this.#bytesWanted) return
    const bytes = this.#chunks.length === 1 ? chunk : Buffer.concat(this.#chunks)
    let at = 0
    for (this.#bytesWanted = LENGTH_BYTES; bytes.length - at >= LENGTH_BYTES;) {
      const length = bytes.readUInt32LE(at)
      if (length > MESSAGE_BYTES_MAX) throw tooLargeToSend()
      const end = at + LENGTH_BYTES + length
      if (end > bytes.length) {
        this.#bytesWanted = end - at
        break
      }
      this.#receive(packr.unpack(bytes.subarray(at + LENGTH_BYTES, end)))
      at = end
    }
    this.#bytes = bytes.length - at
    this.#chunks = this.#bytes === 0 ? [] : [bytes.subarray(at)]
  }

  #receive([id, what, value]: Message): void {
    if (typeof what !== 'boolean') {
      if (!Object.hasOwn(this.#handlers, what)) throw new Error(`no call is named ${what}`)
      return void this.#answer(id, what as keyof Ours, value as never)
    }
    const { resolve, reject } = this.#asked.get(id)!
    if (what) reject(thrownOf(value as Thrown))
    else resolve(value as never)
    this.#asked.delete(id)
  }

  async #answer<Name extends keyof Ours>(id: number, name: Name, args: ArgsOf<Ours[Name]>): Promise<void> {
    try {
      const result = await this.#handlers[name](...args)
      if (id !== NO_ANSWER) this.#send([id, false, result])
    } catch (error) {
      if (id !== NO_ANSWER) this.#send([id, true, sendableOf(error)])
    }
  }
}
