// Writes to standard output, standard error and a node's log file, and copes with slow or vanished readers and full disks.

import fs from 'node:fs'
import type { WriteStream } from 'node:tty'
import { printableLines } from '@walrus-log/core'
import picocolors from 'picocolors'

export type Colours = ReturnType<typeof picocolors.createColors>

/** Bold, red, green and yellow, and their ends. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: these sequences begin with ESC.
const OWN_COLOURS = /(\x1b\[(?:1|22|3[1239])m)/

/**
 * `bigint` avoids a bug in Node: after a plain `fstatSync` of a pipe or socket, the next import leaves symbolic links unresolved, and so
 * loads a second instance of a package.
 */
const isFile = (fd: number): boolean => fs.fstatSync(fd, { bigint: true }).isFile()

/**
 * A standard stream of the command. Its reader may go away at any time (`| head`): that is no error. Where it cannot be
 * written for another reason, such as a full disk, `failure` says so; to those who write, both are the same.
 */
export class Output {
  readonly #stream: NodeJS.WriteStream
  /** Where it is a file. Node's stream of one takes what a full disk has written of a text for all of it. */
  readonly #file: number | undefined
  readonly colours: Colours
  /** Node's own standard streams forget it when they have said so. */
  #error: NodeJS.ErrnoException | undefined
  /** Resumes a write that is waiting for the reader. */
  #wake: () => void = () => {}

  constructor(stream: NodeJS.WriteStream, env: NodeJS.ProcessEnv) {
    this.#stream = stream
    const { fd } = stream as { fd?: number }
    if (fd !== undefined && isFile(fd)) this.#file = fd
    this.colours = picocolors.createColors(stream.isTTY === true && !env['NO_COLOR'] && env['TERM'] !== 'dumb')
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

  /** Whether the reader is gone. Checks the stream before it emits the error, so that an unwritten record does not count as read. */
  get isClosed(): boolean {
    this.#error ??= this.#stream.errored ?? undefined
    return this.#error !== undefined
  }

  /** Why a write failed, unless the reader had gone away. */
  get failure(): Error | undefined {
    return this.isClosed && this.#error?.code !== 'EPIPE' ? this.#error : undefined
  }

  /** Undefined also for a terminal that reports a width of 0, as in a container. */
  get columns(): number | undefined {
    return (this.#stream as WriteStream).columns || undefined
  }

  /**
   * Untrusted text, such as a record, as it may be written here. A terminal would execute control characters, so they are escaped as in
   * JSON, except for tabs and newlines. Pipes and files get the text unchanged.
   */
  escaped(text: string): string {
    return this.isTerminal ? printableLines(text) : text
  }

  get stream(): NodeJS.WriteStream {
    return this.#stream
  }

  /** A message, a table or JSON. Whatever names it quotes, it is escaped, also for a pipe, which may end at a terminal. */
  line(text = ''): void {
    if (!this.isClosed) this.#send(`${this.#printable(text)}\n`)
  }

  #printable(text: string): string {
    if (!this.colours.isColorSupported) return printableLines(text)
    return text
      .split(OWN_COLOURS)
      .map((part, index) => (index % 2 === 0 ? printableLines(part) : part))
      .join('')
  }

  /** Writes data, which only a terminal gets escaped, and waits for a slower reader. `control`: the command's own escape sequence. */
  async write(text: string, control = ''): Promise<void> {
    const sent = control + (this.isTerminal ? this.#printable(text) : text)
    if (this.isClosed || this.#send(sent) || this.isClosed) return
    await new Promise<void>((resolve) => {
      this.#wake = resolve
    })
  }

  /** Returns false where the reader is slower. */
  #send(text: string): boolean {
    if (this.#file === undefined) return this.#stream.write(text)
    const bytes = Buffer.from(text)
    try {
      for (let at = 0; at < bytes.length; ) at += fs.writeSync(this.#file, bytes, at)
    } catch (error) {
      this.#error = error as NodeJS.ErrnoException
    }
    return true
  }

  /** Resolves when everything written has left the process. */
  async end(): Promise<void> {
    if (this.isClosed) return
    await new Promise<void>((resolve) => this.#stream.write('', () => resolve()))
  }
}

/** What a log needs of its host. Simulations hand in their own. */
export interface LogSystem {
  /** Limit on the lines that wait for a slow reader or disk. */
  linesMax: number
  write(file: number, bytes: Buffer, done: (error: NodeJS.ErrnoException | null, written: number) => void): void
  after(ms: number, action: () => void): unknown
}

const THIS_SYSTEM: LogSystem = { linesMax: 1000, write: fs.write, after: (ms, action) => setTimeout(action, ms) }
/** Before what was not taken is offered again. */
const AGAIN_MS = 100
/** At the end of the process, for a reader that still reads. */
const FAREWELL_MS = 500

/**
 * A log that never blocks or fails its process. Lines that cannot be written yet are queued. If the queue is full or the write fails,
 * they are dropped and counted.
 */
export class LineLog {
  readonly #file: number
  readonly #lostOf: (count: number) => string
  readonly #onFailed: (error: Error) => void
  readonly #system: LogSystem
  readonly #waiting: string[] = []
  #dropped = 0
  #isWriting = false
  #hasFailed = false
  #wake: () => void = () => {}

  /** `lostOf`: the line that says how many were lost. `onFailed` is called when a write fails after one that succeeded. */
  constructor(
    file: number,
    lostOf: (count: number) => string,
    onFailed: (error: Error) => void = () => {},
    system = THIS_SYSTEM,
  ) {
    this.#file = file
    this.#lostOf = lostOf
    this.#onFailed = onFailed
    this.#system = system
  }

  /**
   * Of standard error. A terminal that was stopped (Ctrl-S), or a pipe that is not being read, would hold up the whole process, unless it is
   * opened once more to be asked without waiting.
   */
  static ofStandardError(lostOf: (count: number) => string): LineLog {
    try {
      if (!isFile(2)) return new LineLog(fs.openSync('/dev/fd/2', WITHOUT_WAITING), lostOf)
    } catch {
      // It belongs to another user, or the system has no /dev/fd.
    }
    return new LineLog(2, lostOf)
  }

  line(text: string): void {
    if (this.#waiting.length < this.#system.linesMax) this.#waiting.push(`${printableLines(text)}\n`)
    else this.#dropped++
    this.#write()
  }

  #write(): void {
    if (this.#isWriting) return
    const count = this.#waiting.length
    if (count === 0) return this.#wake()
    this.#isWriting = true
    const goOn = (): void => {
      this.#isWriting = false
      this.#write()
    }
    const dropped = this.#dropped
    const lost = dropped === 0 ? '' : `${this.#lostOf(dropped)}\n`
    const bytes = Buffer.from(lost + this.#waiting.join(''))
    this.#system.write(this.#file, bytes, (error, written) => {
      if (error?.code === 'EAGAIN') return void this.#system.after(AGAIN_MS, goOn)
      this.#waiting.splice(0, count)
      if (error) {
        this.#dropped += count
        if (!this.#hasFailed) this.#onFailed(error)
      } else {
        this.#dropped -= dropped
        if (written < bytes.length) this.#waiting.unshift(bytes.toString('utf8', written))
      }
      this.#hasFailed = error !== null
      goOn()
    })
  }

  /** Resolves when all is written, or will not be. */
  async end(): Promise<void> {
    const late = setTimeout(() => this.#wake(), FAREWELL_MS)
    await new Promise<void>((resolve) => {
      this.#wake = resolve
      this.#write()
    })
    clearTimeout(late)
  }
}

const WITHOUT_WAITING = fs.constants.O_WRONLY | fs.constants.O_NONBLOCK
