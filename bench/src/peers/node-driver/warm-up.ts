import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { removeTree } from '../../disk.js'
import type { Engine, Store, StorePlace } from './engine.js'
import { Expectation, type Source } from './source.js'

/**
 * Warms up the write and read paths on a topic of its own, and then deletes it, so that its files take no memory and are not written back
 * during the run. `produce` resolves to the source that it has sent.
 */
export async function warmUp(
  engine: Engine,
  { assignment, shared }: Omit<StorePlace, 'topic'>,
  { producer, values }: { producer: number; values: readonly Uint8Array[] },
  produce: (store: Store) => Promise<Source>,
): Promise<void> {
  const topic = `warm-${producer}`
  const directory = join(assignment.directory, topic)
  mkdirSync(directory)
  const store = await engine.open({ assignment: { ...assignment, directory }, shared, topic })
  const { count } = await produce(store)
  const expectation = new Expectation(values, producer, topic)
  await store.replay(expectation)
  expectation.end(count)
  await store.discard?.()
  await store.close()
  removeTree(directory)
}
