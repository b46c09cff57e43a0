// Migrates the cursors of `GET`, which earlier releases stored in a topic of their own, to the groups' cursors.

import { encodeCursor } from '@walrus-log/core'
import { GET_GROUP } from '../groups/get-member.js'
import { type Machine, pause } from '../machine.js'
import { partitionKey, partitionOf } from '../metadata/catalog.js'
import { Packr } from '../packr.js'
import type { NodeParts } from './node-parts.js'
import { CURSORS_PARTITION, FORMER_CURSORS_TOPIC } from './topics.js'

/** Topics are named as by `Catalog.idOf`. */
type FormerRecord = { move: [topic: string, next: number] } | { cursors: [topic: string, next: number][] }

const AGAIN_MS = 200

const packr = new Packr({ useRecords: false, moreTypes: false })

/**
 * Copies the cursors, then deletes the old topic; `GET`s wait until it is gone. Every node does this at startup, and any may die
 * half-way: the copied cursors have generation 0, so they count only until the group's first grant, however often or late they are
 * written.
 */
export async function moveFormerCursors(machine: Machine, parts: NodeParts): Promise<void> {
  const { catalog, topics, door } = parts
  while (catalog.topics.has(FORMER_CURSORS_TOPIC) && !door.isClosed) {
    const { createdMs } = catalog.topics.get(FORMER_CURSORS_TOPIC)!
    try {
      await copyCursors(await readCursors(parts), parts)
      await topics.delete(FORMER_CURSORS_TOPIC, createdMs)
    } catch (error) {
      parts.tasks.failed('moving the cursors of GET', error)
      await pause(machine, AGAIN_MS)
    }
  }
}

async function readCursors({ door }: NodeParts): Promise<Map<string, number>> {
  const partition = partitionKey(FORMER_CURSORS_TOPIC, 0)
  const cursors = new Map<string, number>()
  const ends = await door.endsOf(partition)
  for (let offset = ends.first; offset < ends.next; ) {
    const { first, values } = await door.read(partition, offset)
    for (const value of values.slice(offset - first).filter((value) => value !== undefined)) {
      const record = packr.unpack(value) as FormerRecord
      for (const [topic, next] of 'move' in record ? [record.move] : record.cursors) cursors.set(topic, next)
    }
    offset = first + values.length
  }
  return cursors
}

async function copyCursors(cursors: ReadonlyMap<string, number>, { catalog, topics, door }: NodeParts): Promise<void> {
  await topics.ensureCursors()
  const { signal } = new AbortController()
  const living = [...cursors].filter(([id]) => catalog.chains.has(partitionKey(id, 0)))
  const written = living.map(([id, offset]) => {
    const { topic, partition } = partitionOf(partitionKey(id, 0))
    const { createdMs } = catalog.topics.get(topic)!
    const cursor = encodeCursor({ group: GET_GROUP, topic, createdMs, partition, offset, generation: 0 })
    return door.putsOf(CURSORS_PARTITION).put(cursor, signal)
  })
  await Promise.all(written)
}
