import { join } from 'node:path'
import type { Walrus } from '@walrus-log/actors'
import { NodeFileSystem, publishFile, readWholeFile, withCode } from '@walrus-log/core'
import { invalid } from '../options.js'
import { parseIngested, textOfIngested } from './ingest-json.js'
import { type IngestedFiles, nothingIngested } from './ingested-files.js'

/** Storage for a topic's `IngestedFiles`. */
export interface Notes {
  /** The result is empty if no files were ingested, or the topic does not exist yet. */
  read(): Promise<IngestedFiles>
  /** Resolves once the notes are durable. If it fails with `DISK_FULL`, the stored notes are unchanged. */
  write(ingested: IngestedFiles): Promise<void>
  close?(): Promise<void>
}

const FILE_NAME = 'ingest.json'

/** Stores the notes in the topic's directory, which the log's lock protects from other processes. */
export function notesInDirectory(directory: string): Notes {
  const file = join(directory, FILE_NAME)
  const fs = new NodeFileSystem()
  const textOfFile = (): string => new TextDecoder().decode(readWholeFile(fs, file))
  return {
    read: async () => (fs.exists(file) ? parseIngested(textOfFile, file, 'move it away') : nothingIngested()),
    async write(ingested) {
      try {
        publishFile(fs, directory, FILE_NAME, Buffer.from(textOfIngested(ingested)))
      } catch (error) {
        throw withCode(error)
      }
    },
  }
}

const NOTES_TOPIC = 'walrus-ingest'
/** Segments are small, because each run reads the whole notes topic and only sealed segments are compacted. */
const NOTES_SEGMENT_BYTES = 1024 * 1024

/**
 * Stores the notes in `walrus-ingest`, keyed by topic name, so that any host can resume a run. There is no lock. Instead, a named producer
 * fences the writes of any earlier run before this run reads the notes.
 */
export async function notesInCluster(walrus: Walrus, topic: string): Promise<Notes> {
  if (topic === NOTES_TOPIC) throw invalid('topic', `${topic} is reserved for ingest progress; name another --topic`)
  const notes = await walrus.topic<string>(NOTES_TOPIC, {
    codec: 'utf8',
    cleanup: 'compact',
    segmentBytes: NOTES_SEGMENT_BYTES,
  })
  const producer = notes.producer({ producerId: topic, trace: false })
  await producer.ready()
  // Notes from an earlier topic with the same name are ignored.
  const createdMs = async (): Promise<number | undefined> =>
    (await walrus.topics()).find(({ name }) => name === topic)?.createdAt
  return {
    async read() {
      const [key, wanted] = [Buffer.from(topic), await createdMs()]
      let text: string | undefined
      for await (const batch of notes.read()) {
        for (const record of batch) {
          if (record.key !== null && key.equals(record.key) && record.headers?.['createdMs'] === wanted)
            text = record.value
        }
      }
      if (text === undefined) return nothingIngested()
      return parseIngested(() => text, `the record of ${topic} in ${NOTES_TOPIC}`, 'ingest without --resume')
    },
    async write(ingested) {
      await producer.append(textOfIngested(ingested), { key: topic, headers: { createdMs: await createdMs() } })
    },
    close: () => producer[Symbol.asyncDispose](),
  }
}
