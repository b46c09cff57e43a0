import type { Topic, WalrusHandle } from '@walrus-log/actors'
import { entryUrl } from '@walrus-log/actors/internal/runtime/entries.js'
import { pushAll, usableCores } from '@walrus-log/core'
import { addContent } from '../checksum.js'
import type { Chunk } from '../feed/chunk-cutter.js'
import { CHUNK_BYTES, type FileCut, type Sink } from '../feed/sink.js'
import type { ParserInput } from '../parse/parsed-record.js'
import type { CutResult, Tally } from '../report/tally.js'
import type { StreamAssignment } from '../resume/resumption.js'
import { SameThread } from '../thread/same-thread.js'
import { Sequencer } from '../thread/sequencer.js'
import type { ServiceRunner } from '../thread/service.js'
import { Thread } from '../thread/thread.js'
import {
  type ChunkReply,
  emptyChunkReply,
  type FlushReply,
  type ProducerReply,
  type ProducerRequest,
  type RecordPack,
  type StartedReply,
  type StreamPlace,
} from './messages.js'
import { startProducer } from './producer-service.js'

/** Each thread has one chunk in progress and one queued. */
const CHUNKS_PER_THREAD_MAX = 2

/** Limit on bytes in flight, needed because large records make large chunks. A single chunk may exceed the limit. */
const BYTES_IN_FLIGHT_MAX = 128 * 1024 * 1024

const THREADS_MAX = 8
/** Starting a thread takes about as long as parsing and sending this many bytes. */
const BYTES_PER_THREAD = 16 * 1024 * 1024

/** An input up to this size can be parsed and sent in less time than it takes to start a thread. */
const INLINE_BYTES_MAX = 1024 * 1024

const NOTHING_READ = { isStopped: true, newlines: 0, emptyLines: 0, rejectsCount: 0, rejects: [] }

/** The number of threads to start. `bytes` is null if the input's size is unknown. Returns 0 for a small input. */
export function threadsFor(bytes: number | null): number {
  const most = Math.max(2, Math.min(usableCores(), THREADS_MAX))
  if (bytes === null) return most
  return bytes <= INLINE_BYTES_MAX ? 0 : Math.min(most, Math.ceil(bytes / BYTES_PER_THREAD))
}

export interface ProducerPoolOptions {
  /** If 0, the feeding thread is also the producer. */
  threadsCount: number
  handle: WalrusHandle
  topic: Topic
  /** All streams, including those of earlier runs. */
  streams: readonly StreamPlace[]
  partitions: number
  keyField: string | undefined
  isStrict: boolean
  isExport: boolean
  tally: Tally
  /** Called after each addition to the tally. */
  onTallied(): void
  /** Awaited before a chunk with `isStricter` is sent. */
  onStricter(fileIndex: number): Promise<void> | undefined
}

/** A cut that has been submitted but not yet tallied. */
interface Flight {
  fileCut: FileCut
  chunksCount: 0 | 1
  bytes: number
}

interface Parsed {
  flight: Flight
  reply: ChunkReply
}

/**
 * The feeding thread's interface to the producer threads. Bounds the number of chunks in flight, and adds their results to the tally in
 * source order.
 *
 * Invariant: chunksInFlight <= CHUNKS_PER_THREAD_MAX * threads; a chunk is in flight until its result is in `#tallied`.
 */
export class ProducerPool implements Sink {
  readonly #options: ProducerPoolOptions
  readonly #threads: ServiceRunner<ProducerRequest, ProducerReply>[]
  /** Reorders results for the tally. */
  readonly #tallied: Sequencer<CutResult>
  /** Reorders parsed chunks for the sending threads. Used only with packing. */
  readonly #parsed: Sequencer<Parsed>
  readonly #isPacked: boolean
  /** For each stream, the sequence after the last one that earlier runs wrote. */
  readonly nexts: number[] = []
  /** The number of records sent, indexed by file and stream. */
  readonly added: number[][] = []
  #places: readonly StreamAssignment[] = []
  readonly #buffersFree: Uint8Array<ArrayBuffer>[] = []
  #submittedCount = 0
  #ownedCount = 0
  #chunksInFlight = 0
  #bytesInFlight = 0
  #isStopped = false
  #failure: unknown
  #wake: () => void = () => {}

  private constructor(options: ProducerPoolOptions) {
    this.#options = options
    this.#isPacked =
      options.isStrict ||
      options.isExport ||
      options.keyField !== undefined ||
      options.threadsCount > options.partitions
    const url = entryUrl('ingest-producer')
    const { threadsCount, handle, topic, streams } = options
    this.#threads =
      threadsCount === 0
        ? [new SameThread(() => startProducer(topic, streams))]
        : Array.from({ length: threadsCount }, (_, number) => {
            const own = streams.filter(({ stream }) => this.#senderOf(stream) === number)
            return new Thread(url, { handle, topic: topic.name, options: own })
          })
    this.#tallied = new Sequencer((result) => {
      options.tally.add(result)
      options.onTallied()
    })
    this.#parsed = new Sequencer((parsed) => this.#sendPacks(parsed))
  }

  static async start(options: ProducerPoolOptions): Promise<ProducerPool> {
    const pool = new ProducerPool(options)
    try {
      const started = await Promise.all(pool.#threads.map((thread) => thread.started()))
      for (const { nexts } of started as StartedReply[]) {
        for (const { stream, next } of nexts) pool.nexts[stream] = next
      }
    } catch (error) {
      await pool.terminate()
      throw error
    }
    return pool
  }

  /** Sets the streams that each file uses. `there` lists the records that are already in the log, indexed by file and stream. */
  async begin(places: readonly StreamAssignment[], there: readonly (readonly number[][])[]): Promise<void> {
    this.#places = places
    const known = there.flatMap((streams, file) =>
      streams.flatMap((ranges, stream) => (ranges.length > 0 ? [{ stream, file, ranges }] : [])),
    )
    await Promise.all(
      this.#threads.map((thread, number) => {
        const own = known.filter(({ stream }) => this.#senderOf(stream) === number)
        return thread.call({ kind: 'begin', there: own })
      }),
    )
  }

  /** The thread that sends a stream's records. All streams of a partition share one thread. */
  #senderOf(stream: number): number {
    return (stream % this.#options.partitions) % (this.#options.threadsCount || 1)
  }

  /** True once a strict run has found a reject, the run has given up waiting, or a thread has failed. */
  get isStopped(): boolean {
    return this.#isStopped || this.#failure !== undefined
  }

  get isSending(): boolean {
    return this.#chunksInFlight > 0
  }

  /** Stops the run without waiting for room. The records that are not sent by then are left to a later run. */
  giveUp(): void {
    this.#isStopped = true
    for (const thread of this.#threads) thread.interrupt()
  }

  /** Whether a thread is idle. */
  get isStarved(): boolean {
    return this.#chunksInFlight < this.#threads.length
  }

  allocate(): Uint8Array<ArrayBuffer> {
    return this.#buffersFree.pop() ?? new Uint8Array(CHUNK_BYTES)
  }

  /** Resolves once there is room for another cut. */
  async submit(fileCut: FileCut): Promise<void> {
    if (fileCut.isStricter) await this.#options.onStricter(fileCut.fileIndex)
    this.#throwFailure()
    if (this.#isStopped) return
    const sequence = this.#submittedCount++
    const { cut } = fileCut
    if (cut.kind === 'refusal') {
      const { line, reason, newlines } = cut
      const rejects = fileCut.reportedBytes > 0 ? [] : [{ line, reason }]
      const reply = { ...emptyChunkReply(), newlines, rejectsCount: rejects.length, rejects }
      this.#takeReply(sequence, { fileCut, chunksCount: 0, bytes: 0 }, reply)
    } else {
      void this.#parse(sequence, { fileCut, chunksCount: 1, bytes: cut.bytes.length }, cut)
    }
    while (!this.#hasRoom() && !this.#failure) await this.changed()
    this.#throwFailure()
  }

  /** Resolves when everything submitted has been sent or rejected. */
  async idle(): Promise<void> {
    while (this.#chunksInFlight > 0 && !this.#failure) await this.changed()
    this.#throwFailure()
  }

  /** Resolves when everything sent is acknowledged. */
  async flush(): Promise<FlushReply[]> {
    const replies = await Promise.all(this.#threads.map((thread) => thread.call({ kind: 'flush' })))
    return replies as FlushReply[]
  }

  async end(): Promise<void> {
    await Promise.all(this.#threads.map((thread) => thread.end()))
  }

  async terminate(): Promise<void> {
    await Promise.all(this.#threads.map((thread) => thread.terminate()))
  }

  async #parse(sequence: number, flight: Flight, cut: Chunk): Promise<void> {
    const { keyField, isStrict, partitions } = this.#options
    const { strays, rowsStart, table, format, codec, fileIndex: file, number, reportedBytes } = flight.fileCut
    const { bytes, length, spans } = cut
    const input: ParserInput = { format, bytes, length, spans, strays, rowsStart, table, codec, keyField }
    // The stream depends only on the chunk's number in its file, so that every run chooses the same one.
    const { streams, streamFirst } = this.#places[file]
    const stream = (streamFirst + number) % streams
    const packing = this.#isPacked ? { partitions, isStrict } : undefined
    const transfer = spans ? [bytes.buffer, spans.buffer] : [bytes.buffer]
    const thread = this.#isPacked
      ? this.#threads.reduce((least, other) => (other.pendingCount < least.pendingCount ? other : least))
      : this.#threads[this.#senderOf(stream)]
    this.#chunksInFlight += flight.chunksCount
    this.#bytesInFlight += flight.bytes
    try {
      const reply = (await thread.call(
        { kind: 'parse', chunk: sequence, input, file, stream, reportedBytes, packing },
        transfer,
      )) as ChunkReply
      if (reply.bytes?.length === CHUNK_BYTES) this.#buffersFree.push(reply.bytes)
      this.#count(file, stream, reply)
      this.#takeReply(sequence, flight, reply)
    } catch (error) {
      this.#fail(error)
    }
  }

  #takeReply(sequence: number, flight: Flight, reply: ChunkReply): void {
    if (this.#isPacked) this.#parsed.put(sequence, { flight, reply })
    else this.#complete(sequence, flight, reply)
  }

  /** Called for each chunk in source order. */
  #sendPacks({ flight, reply }: Parsed): void {
    if (this.#isStopped) {
      this.#release(flight)
      return
    }
    const sequence = this.#ownedCount++
    if (this.#options.isStrict && reply.rejectsCount > 0) this.#isStopped = true
    void this.#sendAll(sequence, flight, reply)
  }

  async #sendAll(sequence: number, flight: Flight, reply: ChunkReply): Promise<void> {
    try {
      const file = flight.fileCut.fileIndex
      const sent = await Promise.all(reply.packs.map((pack) => this.#send(sequence, file, pack)))
      for (const { content, there, rejectsCount, rejects } of sent) {
        addContent(reply.content, content)
        addContent(reply.there, there)
        reply.rejectsCount += rejectsCount
        pushAll(reply.rejects, rejects)
        if (this.#options.isStrict && rejectsCount > 0) this.#isStopped = true
      }
      // The packs that were sent are spread over the chunk, so no part of it is complete.
      if (sent.some(({ isStopped }) => isStopped))
        Object.assign(reply, NOTHING_READ, { unreadBytes: (flight.fileCut.cut as Chunk).length })
      reply.rejects.sort((left, right) => left.line - right.line)
      this.#complete(sequence, flight, reply)
    } catch (error) {
      this.#fail(error)
    }
  }

  async #send(chunk: number, file: number, pack: RecordPack): Promise<ChunkReply> {
    const { values, ends, lines, stream } = pack
    const transfer = [values.buffer, ends.buffer, lines.buffer]
    const thread = this.#threads[this.#senderOf(stream)]
    const reply = (await thread.call({ kind: 'send', chunk, file, pack }, transfer)) as ChunkReply
    this.#count(file, stream, reply)
    return reply
  }

  #count(file: number, stream: number, { content, there }: ChunkReply): void {
    this.added[file] ??= []
    this.added[file][stream] = (this.added[file][stream] ?? 0) + content.records - there.records
  }

  #complete(sequence: number, flight: Flight, reply: ChunkReply): void {
    const { cut, file, fileIndex } = flight.fileCut
    const { content, there, emptyLines, rejectsCount, rejects, unreadBytes, isStopped } = reply
    const sourceBytes = cut.sourceBytes - unreadBytes
    const isLastLine = cut.kind === 'chunk' && cut.endsWithinLine && unreadBytes === 0
    const lines = reply.newlines + (isLastLine ? 1 : 0)
    this.#tallied.put(sequence, {
      file,
      fileIndex,
      lines,
      sourceBytes,
      content,
      there,
      emptyLines,
      rejectsCount,
      rejects,
      isStopped,
    })
    this.#release(flight)
  }

  #release({ chunksCount, bytes }: Flight): void {
    this.#chunksInFlight -= chunksCount
    this.#bytesInFlight -= bytes
    this.#wake()
  }

  #hasRoom(): boolean {
    if (this.#chunksInFlight >= this.#threads.length * CHUNKS_PER_THREAD_MAX) return false
    return this.#bytesInFlight < BYTES_IN_FLIGHT_MAX
  }

  /** Resolves when a chunk completes or a thread fails. Supports only one waiter, the feeding thread. */
  changed(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve
    })
  }

  #fail(error: unknown): void {
    this.#failure ??= error ?? new Error('a producer failed')
    this.#wake()
  }

  #throwFailure(): void {
    if (this.#failure) throw this.#failure
  }
}
