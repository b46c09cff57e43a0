// Shows the queues of a read-only log. Loaded with the first request.

import { processWarning } from '@walrus-log/core'
import type { LogClient } from '../../client/log-client.js'
import type { TopicPlace } from '../../client/place.js'
import { readOnlyError } from '../../common/errors.js'
import { loadFileSystem } from '../../common/file-system.js'
import type { QueueRequest } from '../../queue/protocol/messages.js'
import { QueueReader } from '../../queue/service/queue-reader.js'
import { QueueFiles } from '../services/queue-files.js'

export class ReadOnlyQueues {
  readonly #files: QueueFiles
  readonly #readers = new WeakMap<TopicPlace, QueueReader>()

  private constructor(files: QueueFiles) {
    this.#files = files
  }

  static async open(client: LogClient, fileSystem: string | undefined): Promise<ReadOnlyQueues> {
    return new ReadOnlyQueues(new QueueFiles(client, await loadFileSystem(fileSystem), fileSystem))
  }

  handle(request: QueueRequest, place: TopicPlace): Promise<unknown> {
    const trim = (): Promise<never> => Promise.reject(readOnlyError('trimming a topic'))
    const warn = (from: number, to: number): void => {
      const message = `offsets ${from} to ${to - 1} of queue ${request.topic} are damaged or missing, so jobs may be left out or shown in an earlier state; run 'walrus verify'`
      processWarning(message, 'WALRUS_QUEUE_FAILED')
    }
    const reader =
      this.#readers.get(place) ?? new QueueReader(this.#files.logOf(place.config, place.partitions[0], trim), warn)
    this.#readers.set(place, reader)
    return reader.handle(request, Date.now())
  }

  close(): void {
    this.#files.reader.close()
  }
}
