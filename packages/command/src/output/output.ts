// Writes to standard output and standard error, and copes with slow readers, closed pipes and full disks.

import fs from 'node:fs'
import type { WriteStream } from 'node:tty'
import { styleText } from 'node:util'
import { printableLines } from '@walrus-log/core'

export type Colours = Record<'bold' | 'red' | 'green' | 'yellow', (text: string) => string>

export function createColours(isOn: boolean): Colours {
  const styled = (style: keyof Colours) => (text: string) =>
    isOn ? styleText(style, text, { validateStream: false }) : text
  return { bold: styled('bold'), red: styled('red'), green: styled('green'), yellow: styled('yellow') }
}

/** The escape sequences for bold, red, green and yellow, and their resets. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: these sequences begin with ESC.
const OWN_COLOURS = /(\x1b\[(?:1|22|3[1239])m)/

/**
 * `bigint` avoids a bug in Node: after a plain `fstatSync` of a pipe or socket, the next import leaves symbolic links unresolved, and so
 * loads a second instance of a package.
 */
export const isFile = (fd: number): boolean => fs.fstatSync(fd, { bigint: true }).isFile()

/**
 * Standard output or standard error. The reader may close it at any time (`| head`), which is not an error. Any other write error, such as
 * a full disk, is reported in `failure`. In both cases later writes are discarded.
 */
export class Output {
  readonly #stream: NodeJS.WriteStream
  /** The descriptor, if the stream is a file. Writes bypass Node's stream, which treats a partial write to a full disk as success. */
  readonly #file: number | undefined
  readonly #hasColours: boolean
  readonly colours: Colours
  /** The error is saved here, because Node's standard streams clear it after emitting it. */
  #error: NodeJS.ErrnoException | undefined
  /** Resumes a write that is waiting for the reader. */
  #wake: () => void = () => {}

  constructor(stream: NodeJS.WriteStream, env: NodeJS.ProcessEnv) {
    this.#stream = stream
    const { fd } = stream as { fd?: number }
    if (fd !== undefined && isFile(fd)) this.#file = fd
    this.#hasColours = stream.isTTY === true && !env['NO_COLOR'] && env['TERM'] !== 'dumb'
    this.colours = createColours(this.#hasColours)
    stream.on('error', (error) => {
      this.#error = error
      this.#wake()
    })
    stream.on('drain', () => this.#wake())
    stream.on('close', () => this.#wake())
  }

  get isTerminal(): boolean {
    return this.#stream.isTTY === true
  }

  /** Whether the stream is closed. Sees an error even before the stream emits it, so that an unwritten record does not count as consumed. */
  get isClosed(): boolean {
    this.#error ??= this.#stream.errored ?? undefined
    return this.#error !== undefined
  }

  /** The write error, unless the reader simply closed the pipe. */
  get failure(): Error | undefined {
    return this.isClosed && this.#error?.code !== 'EPIPE' ? this.#error : undefined
  }

  /** The terminal's width. Undefined if there is no terminal or it reports a width of 0, as in a container. */
  get columns(): number | undefined {
    return (this.#stream as WriteStream).columns || undefined
  }

  /**
   * Makes untrusted text, such as a record, safe for this stream. A terminal would execute control characters, so they are escaped as in
   * JSON, except for tabs and newlines. Pipes and files get the text unchanged.
   */
  escaped(text: string): string {
    return this.isTerminal ? printableLines(text) : text
  }

  get stream(): NodeJS.WriteStream {
    return this.#stream
  }

  /** Writes a message, a table or JSON. Control characters are escaped even in a pipe, which may end at a terminal. */
  line(text = ''): void {
    if (!this.isClosed) this.#send(`${this.#printable(text)}\n`)
  }

  #printable(text: string): string {
    if (!this.#hasColours) return printableLines(text)
    return text
      .split(OWN_COLOURS)
      .map((part, index) => (index % 2 === 0 ? printableLines(part) : part))
      .join('')
  }

  /** Writes data with backpressure, escaping it only for a terminal. `control` is an escape sequence to send first, unescaped. */
  async write(text: string, control = ''): Promise<void> {
    const sent = control + (this.isTerminal ? this.#printable(text) : text)
    if (this.isClosed || this.#send(sent) || this.isClosed) return
    await new Promise<void>((resolve) => {
      this.#wake = resolve
    })
  }

  /** Returns false if the stream's buffer is full. */
  #send(text: string): boolean {
    if (this.#file === undefined) return this.#stream.write(text)
    const bytes = Buffer.from(text)
    try {
      for (let at = 0; at < bytes.length;) at += fs.writeSync(this.#file, bytes, at)
    } catch (error) {
      this.#error = error as NodeJS.ErrnoException
    }
    return true
  }

  /** Resolves once all output is flushed. */
  async end(): Promise<void> {
    if (this.isClosed) return
    await new Promise<void>((resolve) => this.#stream.write('', () => resolve()))
  }
}
