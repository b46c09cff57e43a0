import type { Topic } from '@walrus-log/actors'
import { assert } from '@walrus-log/core'
import { countNewlines } from '../boundaries/boundaries.js'
import { addRecord, emptyContent, exportedHash, recordHash } from '../checksum.js'
import { headersOption, ingestedHeaders } from '../export-parts.js'
import { parseChunk } from '../parse/parse-chunk.js'
import type { Key } from '../parse/parsed-record.js'
import { ChunkRejects } from '../parse/rejects.js'
import type { Answer, Service, StartedService } from '../thread/service.js'
import {
  type ChunkReply,
  emptyChunkReply,
  type ProducerReply,
  type ProducerRequest,
  type StreamPlace,
} from './messages.js'
import { Packer } from './packer.js'
import { isTooLarge, type PreservedFields, RecordSender } from './record-sender.js'

type ParseRequest = Extract<ProducerRequest, { kind: 'parse' }>
type SendRequest = Extract<ProducerRequest, { kind: 'send' }>

function keyBytes(key: Key | undefined): number {
  return key === undefined ? 0 : Buffer.byteLength(key)
}

/**
 * Parses chunks and sends their records. See `messages.ts` for the protocol.
 *
 * Invariant: chunks are sent in source order.
 */
class ProducerService implements Service<ProducerRequest, ProducerReply> {
  readonly #sender: RecordSender
  readonly #topic: string
  #chunkSent = -1

  constructor(sender: RecordSender, topic: string) {
    this.#topic = topic
    this.#sender = sender
  }

  async handle(request: ProducerRequest): Promise<Answer<ProducerReply>> {
    switch (request.kind) {
      case 'parse':
        if (request.packing) return this.#pack(request, request.packing)
        this.#beginChunk(request.chunk)
        return this.#parseAndSend(request)
      case 'send':
        this.#beginChunk(request.chunk)
        return { reply: await this.#send(request) }
      case 'begin':
        for (const known of request.there) this.#sender.skip(known)
        return { reply: emptyChunkReply() }
      case 'flush':
        return { reply: await this.#sender.flush() }
    }
  }

  interrupt(): void {
    this.#sender.interrupt()
  }

  close(): Promise<void> {
    return this.#sender.close()
  }

  /** Asserts that chunks are sent in order. A chunk number may repeat, because a chunk has one pack per stream. */
  #beginChunk(chunk: number): void {
    assert(chunk >= this.#chunkSent, 'records are sent in the order of the source')
    this.#chunkSent = chunk
  }

  async #parseAndSend({ input, stream, file, reportedBytes }: ParseRequest): Promise<Answer<ChunkReply>> {
    const rejects = new ChunkRejects(reportedBytes)
    const content = emptyContent()
    const there = emptyContent()
    const { bytes, length } = input
    let readBytes = length
    for (const { value, key, position } of parseChunk(input, rejects)) {
      assert(value !== null, 'the records of an export are sent in packs')
      const hash = recordHash(value, key)
      try {
        let sent = this.#sender.trySend(stream, file, value, key, hash)
        for (; sent === 'full'; sent = this.#sender.trySend(stream, file, value, key, hash)) await this.#sender.ready()
        if (sent === 'stopped') {
          readBytes = position
          break
        }
        addRecord(content, value.length + keyBytes(key), hash)
        if (sent === 'there') addRecord(there, value.length + keyBytes(key), hash)
      } catch (error) {
        if (!isTooLarge(error)) throw error
        rejects.add(input.bytes, position, error.message)
      }
    }
    const reply: ChunkReply = {
      ...emptyChunkReply(),
      bytes,
      newlines: countNewlines(bytes, 0, readBytes),
      unreadBytes: length - readBytes,
      isStopped: readBytes < length,
      content,
      there,
      emptyLines: rejects.emptyLines,
      rejectsCount: rejects.count,
      rejects: rejects.described,
    }
    return { reply, transfer: [bytes.buffer] }
  }

  #pack(
    { input, stream, reportedBytes }: ParseRequest,
    packing: NonNullable<ParseRequest['packing']>,
  ): Answer<ChunkReply> {
    const { bytes, length } = input
    const rejects = new ChunkRejects(reportedBytes)
    const packer = new Packer(bytes, { stream, partitions: packing.partitions })
    for (const record of parseChunk(input, rejects)) {
      // A reject is noticed only when the parser yields the next valid record. A strict run must not send that record.
      if (packing.isStrict && rejects.count > 0) break
      packer.add(record, record.position < reportedBytes)
    }
    const readBytes = packing.isStrict ? (rejects.firstPosition ?? length) : length
    const packs = packer.build()
    const reply: ChunkReply = {
      ...emptyChunkReply(),
      bytes,
      newlines: countNewlines(bytes, 0, readBytes),
      unreadBytes: length - readBytes,
      emptyLines: packing.isStrict ? rejects.emptyLinesBeforeFirst : rejects.emptyLines,
      rejectsCount: packing.isStrict ? Math.min(rejects.count, 1) : rejects.count,
      rejects: packing.isStrict ? rejects.described.slice(0, 1) : rejects.described,
      packs,
    }
    const packBuffers = packs.flatMap(({ values, ends, lines }) => [values.buffer, ends.buffer, lines.buffer])
    return { reply, transfer: [bytes.buffer, ...packBuffers] }
  }

  async #send({ pack, file }: SendRequest): Promise<ChunkReply> {
    const rejects = new ChunkRejects()
    const content = emptyContent()
    const there = emptyContent()
    const { stream } = pack
    let start = 0
    for (let index = 0; index < pack.ends.length; index++) {
      const value = pack.values.subarray(start, pack.ends[index])
      const key = pack.keys.at(index)
      const exported = pack.exported.at(index)
      let hash = recordHash(value, key)
      let kept: PreservedFields | undefined
      if (exported !== undefined) {
        const { timestamp, isTombstone } = exported
        const headers = exported.headers && ingestedHeaders(exported.headers, this.#topic)
        hash = exportedHash(hash, timestamp, isTombstone, headers)
        kept = { timestamp, isTombstone, headers: headers && headersOption(headers) }
      }
      start = pack.ends[index]
      try {
        let sent = this.#sender.trySend(stream, file, value, key, hash, kept)
        for (; sent === 'full'; sent = this.#sender.trySend(stream, file, value, key, hash, kept))
          await this.#sender.ready()
        if (sent === 'stopped') return { ...emptyChunkReply(), content, there, isStopped: true }
        addRecord(content, value.length + keyBytes(key), hash)
        if (sent === 'there') addRecord(there, value.length + keyBytes(key), hash)
      } catch (error) {
        if (!isTooLarge(error)) throw error
        if (index >= pack.reportedCount) rejects.addLine(() => pack.lines[index], error.message)
      }
    }
    return { ...emptyChunkReply(), content, there, rejectsCount: rejects.count, rejects: rejects.described }
  }
}

/** `streams` are the streams that this producer sends to. */
export async function startProducer(
  topic: Topic,
  streams: readonly StreamPlace[],
): Promise<StartedService<ProducerRequest, ProducerReply>> {
  const sender = await RecordSender.open(topic, streams)
  const nexts = streams[0]?.producerId === undefined ? [] : sender.nexts()
  return { service: new ProducerService(sender, topic.name), reply: { kind: 'started', nexts } }
}
