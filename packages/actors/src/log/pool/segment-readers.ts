import path from 'node:path'
import {
  type FileSystem,
  isWalrusError,
  loadState,
  type ReadFill,
  SegmentReader,
  STATE_FILE,
  TopicStore,
  verifyCommand,
  WalrusError,
} from '@walrus-log/core'
import { deletedTopicError } from '../common/errors.js'

/** Where a partition's files are, and how to read them. */
export interface PartitionFiles {
  directory: string
  /** Whether readers report damage as gaps, which they do if the log was opened with `recovery: 'skip'`. */
  skip: boolean
  /**
   * The topic's creation time, if another process writes the files. That process may delete the topic, and create another of its name,
   * before this one hears of it.
   */
  createdMs?: number | undefined
}

/** Tells a missing first segment from a trimmed one, whose records a caller may skip. A trim records its offset before it removes a file. */
class RetainedReader extends SegmentReader {
  readonly #fs: FileSystem
  readonly #directory: string

  constructor(...args: ConstructorParameters<typeof SegmentReader>) {
    super(...args)
    this.#fs = args[0]
    this.#directory = args[1]
  }

  override locateSegment(offset: number): ReturnType<SegmentReader['locateSegment']> {
    try {
      return super.locateSegment(offset)
    } catch (error) {
      throw this.#errorAt(offset, error)
    }
  }

  /** If no segment is left, only the read finds out. */
  override fill(...args: Parameters<SegmentReader['fill']>): ReadFill {
    try {
      return super.fill(...args)
    } catch (error) {
      throw this.#errorAt(args[0].offset, error)
    }
  }

  #errorAt(offset: number, error: unknown): unknown {
    const directory = this.#directory
    const first = isWalrusError(error) && error.code === 'OFFSET_OUT_OF_RANGE' ? error.first! : 0
    if (offset >= first || !this.#fs.exists(path.join(directory, STATE_FILE))) return error
    if (offset < loadState(this.#fs, directory).offsetFirst) return error
    const message = `${directory} lacks the offsets from ${offset} up to ${first}, which were not trimmed; put the missing segment back, or close the log and run '${verifyCommand(directory, 'partition')}'`
    return new WalrusError('SEGMENT_CORRUPT', message, { file: directory, offset })
  }
}

class ClosingReader extends RetainedReader {
  override fill(...args: Parameters<SegmentReader['fill']>): ReadFill {
    try {
      return super.fill(...args)
    } finally {
      this.close()
    }
  }
}

/** For a reader that is kept between reads. On Windows its open file would block compaction, compression and the topic's deletion. */
export const KeptReader: typeof SegmentReader = process.platform === 'win32' ? ClosingReader : RetainedReader

export function segmentReaderOf(
  fs: FileSystem,
  { directory, skip, createdMs }: PartitionFiles,
  Reader: typeof SegmentReader = RetainedReader,
): SegmentReader {
  if (createdMs === undefined) return new Reader(fs, directory, { skip })
  const { dir, base: topic } = path.parse(path.dirname(directory))
  const topics = new TopicStore(fs, dir)
  // If the topic is still the same after a file has been opened, the file is its own.
  const onOpened = (): void => {
    if (topics.get(topic).createdMs !== createdMs) throw deletedTopicError(topic)
  }
  return new Reader(fs, directory, { skip, onOpened })
}
