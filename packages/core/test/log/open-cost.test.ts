import fs from 'node:fs'
import path from 'node:path'
import { expect, it } from 'vitest'
import { encodeIndex } from '#core/format/index-file.js'
import { encodeSettings } from '#core/log/topics/topic-file.js'
import { TopicStore } from '#core/log/topics/topic-store.js'
import { loadIndex } from '#core/segment/seal.js'
import { indexFileName, segmentFileName } from '#core/segment/segment-name.js'
import type { OpenFile } from '#core/storage/file-system.js'
import { NodeFileSystem } from '#core/storage/node-file-system.js'
import { CountingFileSystem } from '../support/counting-file-system.js'
import { append, openPartition } from '../support/partition.js'
import { temporaryDirectory } from '../support/temporary.js'

/** Fakes a namespace with many topics, which would be slow to create on a real disk. */
class TopicsInMemory extends CountingFileSystem {
  readonly #names: string[]

  constructor(topics: number) {
    super()
    this.#names = Array.from({ length: topics }, (_none, topic) => `t${topic}`)
  }

  override open(file: string): OpenFile {
    this.calls++
    this.opened.add(path.basename(path.dirname(file)))
    const settings = { partitions: 1, codec: 'bytes', durability: 'os', segmentBytes: 4096, segmentEntries: 5 }
    const bytes = Buffer.from(encodeSettings({ createdMs: 0, ...settings }))
    return {
      read: (target: Uint8Array) => bytes.copy(target),
      size: () => bytes.length,
      close() {},
    } as unknown as OpenFile
  }

  override exists(): boolean {
    this.calls++
    return true
  }

  override list(): string[] {
    this.calls++
    return this.#names
  }
}

/** Creates sealed segments in sparse files of 512 MiB each, followed by an unsealed tail. */
function sparsePartition(segments: number): string {
  const directory = path.join(temporaryDirectory(), '0')
  const log = openPartition(directory, { segmentEntries: 1 })
  for (let segment = 0; segment <= segments; segment++) append(log, `${segment}`)
  log.abandon()
  for (let base = 0; base < segments - 1; base++) {
    const file = path.join(directory, segmentFileName(base))
    fs.truncateSync(file, 512 * 1024 * 1024)
    const index = loadIndex(new NodeFileSystem(), directory, base)!
    fs.writeFileSync(path.join(directory, indexFileName(base)), encodeIndex({ ...index, dataBytes: 512 * 1024 * 1024 }))
  }
  return directory
}

it('opening a 20 GB partition costs the same as opening a 2 GB one', () => {
  const costs = [4, 40].map((segments) => {
    const directory = sparsePartition(segments)
    const counting = new CountingFileSystem()
    const log = openPartition(directory, { fs: counting })
    expect(log.offsetNext).toBe(segments + 1)
    log.close()
    return { calls: counting.calls, bytesRead: counting.bytesRead }
  })
  expect(costs[1]).toEqual(costs[0])
})

it('opening a namespace reads no topic, and listing it reads each topic once', () => {
  const directory = '/data/default'
  const topics = 10_000
  const counting = new TopicsInMemory(topics)
  const store = new TopicStore(counting, directory)
  store.finishDeletions()
  expect([counting.calls, counting.opened.size]).toEqual([2, 0])
  expect(store.list()).toHaveLength(topics)
  expect(counting.opened.size).toBe(topics)
  expect(counting.calls).toBeLessThan(5 * topics)
})
