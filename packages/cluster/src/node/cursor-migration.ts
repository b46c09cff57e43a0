// Migrates the cursors of `GET`, which earlier releases stored in a topic of their own, to the groups' cursors.

import { encodeCursor } from '@walrus-log/core'
import { GET_GROUP } from '../groups/get-member.js'
import { pause } from '../machine.js'
import { partitionKey, partitionOf } from '../metadata/catalog.js'
import { Packr } from '../packr.js'
import type { ReadApi } from './api/reads.js'
import type { TextApi } from './api/text.js'
import type { PartDependencies } from './part.js'
import { CURSORS_PARTITION, FORMER_CURSORS_TOPIC } from './topics.js'

/** Topics are identified by the id that `Catalog.idOf` returns. */
type FormerRecord = { move: [topic: string, next: number] } | { cursors: [topic: string, next: number][] }

type Options = PartDependencies<'catalog' | 'topics' | 'tasks'> & { text: TextApi; reads: ReadApi }

const RETRY_MS = 200

const packr = new Packr({ useRecords: false, moreTypes: false })

/**
 * Copies the cursors, then deletes the old topic; `GET`s wait until it is gone. Every node does this at startup, and any may crash halfway.
 * That is safe because the copied cursors have generation 0, so they count only until the group's first grant, however often or late they
 * are written.
 */
export async function moveFormerCursors(options: Options): Promise<void> {
  const { machine, catalog, topics, tasks, text } = options
  while (catalog.topics.has(FORMER_CURSORS_TOPIC) && !text.isClosed) {
    const { createdMs } = catalog.topics.get(FORMER_CURSORS_TOPIC)!
    try {
      await copyCursors(await readCursors(options), options)
      await topics.delete(FORMER_CURSORS_TOPIC, createdMs)
    } catch (error) {
      tasks.failed('moving the cursors of GET', error)
      await pause(machine, RETRY_MS)
    }
  }
}

async function readCursors({ reads }: Options): Promise<Map<string, number>> {
  const partition = partitionKey(FORMER_CURSORS_TOPIC, 0)
  const cursors = new Map<string, number>()
  const ends = await reads.endsOf(partition)
  for (let offset = ends.first; offset < ends.next;) {
    const { first, values } = await reads.read(partition, offset)
    for (const value of values.slice(offset - first).filter((value) => value !== undefined)) {
      const record = packr.unpack(value) as FormerRecord
      for (const [topic, next] of 'move' in record ? [record.move] : record.cursors) cursors.set(topic, next)
    }
    offset = first + values.length
  }
  return cursors
}

async function copyCursors(cursors: ReadonlyMap<string, number>, { catalog, topics, text }: Options): Promise<void> {
  await topics.ensureCursors()
  const { signal } = new AbortController()
  const living = [...cursors].filter(([id]) => catalog.chains.has(partitionKey(id, 0)))
  const written = living.map(([id, offset]) => {
    const { topic, partition } = partitionOf(partitionKey(id, 0))
    const { createdMs } = catalog.topics.get(topic)!
    const cursor = encodeCursor({ group: GET_GROUP, topic, createdMs, partition, offset, generation: 0 })
    return text.putsOf(CURSORS_PARTITION).put(cursor, signal)
  })
  await Promise.all(written)
}
