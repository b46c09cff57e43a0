import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import type { Assignment } from '../../protocol.js'
import { topicsInTurn } from '../../workload.js'
import type { Engine } from '../engine.js'
import { loadPackage } from '../package-loader.js'
import type { Source } from '../source.js'

interface Parser {
  execute(bytes: Buffer): void
}
type ParserClass = new (options: {
  returnBuffers: boolean
  returnReply(reply: unknown): void
  returnError(error: Error): void
}) => Parser

/** Each socket write holds at most min(`WRITE_RECORDS`, depth / `WRITE_SHARE`) commands, so that the pipeline never runs empty. */
const WRITE_RECORDS = 100
const WRITE_SHARE = 10
const READ_RECORDS = 1000

/** Sends XADD and XRANGE over one raw connection. It uses no client library, so that only the server is measured. */
export const engine: Engine = {
  async open({ assignment, topic }) {
    const connection = await Connection.open(assignment)
    const { depth, topicsEach } = assignment
    const topics = topicsInTurn(topic, topicsEach)
    const commands = new XaddCommands(topics)

    async function produce(source: Source): Promise<void> {
      const some = Math.min(WRITE_RECORDS, Math.ceil(depth / WRITE_SHARE))
      while (!source.isOver) {
        const values = source.takeMany(some)
        connection.write(commands.of(values), values.length)
        await connection.untilInFlight(depth - some)
      }
      await connection.untilInFlight(0)
    }

    return {
      produce,
      async send(values) {
        connection.write(commands.of(values), values.length)
        await connection.untilInFlight(depth)
      },
      settled: () => connection.untilInFlight(0),
      async replay(expectation) {
        for (const [index, name] of topics.entries()) {
          expectation.turnTo(index, topics.length)
          for (let from = '-'; ; ) {
            const entries = await connection.ask(['XRANGE', name, from, '+', 'COUNT', String(READ_RECORDS)])
            for (const [, [, value]] of entries) expectation.take(value)
            if (entries.length < READ_RECORDS) break
            from = `(${entries[entries.length - 1][0]}`
          }
        }
      },
      async close() {
        connection.close()
      },
    }
  },

  async follow({ assignment, topic }, received) {
    const connection = await Connection.open(assignment)
    for (let last = '0'; ; ) {
      // Blocks until there are entries. The reply is a list with one stream.
      const [[, entries]] = await connection.ask<[stream: Buffer, entries: Entry[]][]>([
        ...['XREAD', 'COUNT', String(READ_RECORDS), 'BLOCK', '0', 'STREAMS', topic, last],
      ])
      received(entries.length)
      last = String(entries[entries.length - 1][0])
    }
  },
}

/**
 * Pre-encoded `XADD topic * v value` commands, to minimize the client's cost. With several topics, the prefix and the value are cached
 * separately, since any value may go to any topic.
 */
class XaddCommands {
  readonly #prefixes: readonly Buffer[]
  readonly #encoded = new Map<Uint8Array, Buffer>()
  #turn = 0

  constructor(topics: readonly string[]) {
    this.#prefixes = topics.map((topic) => Buffer.concat([Buffer.from('*5\r\n'), bulk('XADD'), bulk(topic)]))
  }

  /** One command per value, round-robin over the topics. */
  of(values: readonly Uint8Array[]): Buffer {
    const pieces = this.#prefixes.length === 1 ? values.map((value) => this.#make(value)) : this.#inTurn(values)
    return pieces.length === 1 ? pieces[0] : Buffer.concat(pieces)
  }

  #inTurn(values: readonly Uint8Array[]): Buffer[] {
    return values.flatMap((value) => {
      const prefix = this.#prefixes[this.#turn]
      this.#turn = this.#turn + 1 === this.#prefixes.length ? 0 : this.#turn + 1
      return [prefix, this.#make(value)]
    })
  }

  #make(value: Uint8Array): Buffer {
    let made = this.#encoded.get(value)
    if (made === undefined) {
      const only = this.#prefixes.length === 1 ? this.#prefixes : []
      made = Buffer.concat([...only, bulk('*'), bulk('v'), bulk(value)])
      this.#encoded.set(value, made)
    }
    return made
  }
}

type Entry = [id: Buffer, fields: [name: Buffer, value: Buffer]]

class Connection {
  readonly #socket: Socket
  #inFlight = 0
  #wanted = -1
  #wake: (() => void) | undefined
  #reply: unknown
  #error: Error | undefined

  private constructor(socket: Socket, parser: ParserClass) {
    this.#socket = socket
    const { execute } = bound(
      new parser({
        returnBuffers: true,
        returnReply: (reply) => {
          this.#reply = reply
          this.#settle()
        },
        returnError: (error) => {
          this.#error = error
          this.#settle()
        },
      }),
    )
    socket.on('data', execute)
    socket.on('close', () => {
      this.#error ??= new Error('the server closed the connection')
      this.#wake?.()
    })
  }

  static async open({ address, packages }: Assignment): Promise<Connection> {
    const [host, port] = address.split(':')
    const socket = connect({ host, port: Number(port), noDelay: true })
    await once(socket, 'connect')
    return new Connection(socket, loadPackage<ParserClass>(packages, 'redis-parser'))
  }

  write(bytes: Uint8Array, commands: number): void {
    this.#inFlight += commands
    this.#socket.write(bytes)
  }

  /** Resolves once at most `most` commands are unanswered. */
  async untilInFlight(most: number): Promise<void> {
    if (this.#inFlight > most)
      await new Promise<void>((resolve) => {
        this.#wanted = most
        this.#wake = resolve
      })
    if (this.#error !== undefined) throw this.#error
  }

  async ask<Reply = Entry[]>(words: readonly string[]): Promise<Reply> {
    this.write(encode(words), 1)
    await this.untilInFlight(0)
    return this.#reply as Reply
  }

  close(): void {
    this.#socket.removeAllListeners('close')
    this.#socket.destroy()
  }

  #settle(): void {
    this.#inFlight--
    if (this.#wake === undefined || this.#inFlight > this.#wanted) return
    const wake = this.#wake
    this.#wake = undefined
    wake()
  }
}

const bound = (parser: Parser): Parser => ({ execute: (bytes) => parser.execute(bytes) })

function encode(words: readonly string[]): Buffer {
  return Buffer.concat([Buffer.from(`*${words.length}\r\n`), ...words.map(bulk)])
}

function bulk(word: string | Uint8Array): Buffer {
  const bytes = typeof word === 'string' ? Buffer.from(word) : word
  return Buffer.concat([Buffer.from(`$${bytes.length}\r\n`), bytes, Buffer.from('\r\n')])
}
