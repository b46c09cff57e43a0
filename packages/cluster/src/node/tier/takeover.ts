// `walrus cluster takeover`: makes a restored or moved cluster the owner of its store, and reconciles its index with the bucket.

import { isDeepEqual, WalrusError } from '@walrus-log/core'
import { partitionOf, type StoredEntry, storedKey, trimmedKey } from '../../metadata/catalog.js'
import type { RegisterChange } from '../../metadata/registers.js'
import type { TakeoverResult } from '../../net/calls/node-calls.js'
import type { TierOwnership } from './ownership.js'
import { storedPartition, type TierParts } from './tier-parts.js'

/** The number of partitions that are listed concurrently. */
const AUDITS_AT_ONCE = 8

type Loss = TakeoverResult['lost'][number]

/** Changes nothing if records would be lost and the operator has not accepted that. */
export async function takeOver(
  parts: TierParts,
  ownership: TierOwnership,
  acceptsLoss: boolean,
): Promise<TakeoverResult> {
  const { catalog, metadata, binding } = parts
  await metadata.refresh()
  if (catalog.store === undefined) throw noStoreError()
  const { url } = binding.thread
  const expected = acceptsLoss ? [] : await auditAll(parts, () => false)
  if (expected.length > 0) return { url, isDone: false, lost: expected }
  let lost: Loss[] = []
  // Audit again after the takeover, because the former owner may delete more objects until it is fenced.
  await ownership.takeOver(async () => {
    lost = await auditAll(parts, (loss) => acceptsLoss || loss === undefined)
    if (acceptsLoss || lost.length === 0) return
    const message = `objects were deleted from ${url} during the takeover, and no copy of the cluster writes to it now; run the command again`
    throw new WalrusError('STORE_FENCED', message)
  })
  return { url, isDone: true, lost }
}

export const noStoreError = (): WalrusError =>
  new WalrusError(
    'INVALID_ARGUMENT',
    'this cluster keeps no records in an object store, so there is nothing to take over',
  )

async function auditAll(parts: TierParts, mayRepair: (loss: Loss | undefined) => boolean): Promise<Loss[]> {
  const { catalog, metadata } = parts
  const queue = [...catalog.chains.keys()].values()
  const lost: Loss[] = []
  const work = async (): Promise<void> => {
    for (const partition of queue) {
      for (let isDone = false; !isDone;) {
        const found = await audit(parts, partition)
        if (found === undefined) break
        const { change, loss } = found
        // The loss counts only if the entry is unchanged. Otherwise the objects may have been deleted legitimately.
        await (mayRepair(loss) ? metadata.change(change) : metadata.refresh())
        const isCurrent = change.expected!.every(([key, version]) => metadata.registers.versionOf(key) === version)
        const isRepaired = change.set.every(([key, value]) => isDeepEqual(metadata.registers.get(key)?.value, value))
        isDone = isCurrent || isRepaired
        if (isDone && loss !== undefined) lost.push(loss)
      }
    }
  }
  await Promise.all(Array.from({ length: AUDITS_AT_ONCE }, work))
  return lost.sort((one, other) => one.topic.localeCompare(other.topic) || one.partition - other.partition)
}

/** Resolves to undefined if the bucket has every object in the partition's index. */
async function audit(
  parts: TierParts,
  partition: string,
): Promise<{ change: RegisterChange; loss?: Loss } | undefined> {
  const { catalog, metadata, binding } = parts
  const stored = storedPartition(parts, partition)
  if (stored.root.length === 0) return undefined
  const [entry, trimmed, local] = [catalog.stored(partition), catalog.trimmed(partition), catalog.localFirst(partition)]
  const keys = [storedKey(partition), trimmedKey(partition)]
  const expected = keys.map((key): [string, number] => [key, metadata.registers.versionOf(key)])
  const root = await binding.use('reads', (tasks) => tasks.survivors(stored))
  if (isDeepEqual(root, stored.root)) return undefined
  const survivorsFirst = root[0]?.first ?? entry.next
  // The replicas still have the records from `local` on, and upload them again.
  const repaired: StoredEntry = survivorsFirst > local ? { root: [], next: local, local } : { ...entry, root }
  const first = Math.min(survivorsFirst, local)
  const set: [string, unknown][] = [[keys[0], repaired]]
  if (first <= trimmed) return { change: { expected, set } }
  const { topic, partition: number } = partitionOf(partition)
  const loss = { topic, partition: number, first: trimmed, next: first }
  return { change: { expected, set: [...set, [keys[1], first]] }, loss }
}
