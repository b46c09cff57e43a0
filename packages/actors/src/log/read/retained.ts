import { isWalrusError } from '@walrus-log/core'
import type { Batch } from './batch.js'
import type { Gap } from './gap.js'

/**
 * Reads one partition from offset `from`. If retention or a trim overtakes the read, it continues at the first record that is left. For
 * readers that list what a topic holds; applications get `OFFSET_OUT_OF_RANGE` instead.
 */
export async function* readRetained<Value>(
  from: number,
  read: (from: number) => AsyncIterable<Batch<Value> | Gap>,
): AsyncGenerator<Batch<Value> | Gap, void, undefined> {
  for (let start = from; ;) {
    try {
      return yield* read(start)
    } catch (error) {
      if (!isWalrusError(error) || error.code !== 'OFFSET_OUT_OF_RANGE') throw error
      const { first = 0, offset = first } = error
      if (offset >= first || first <= start) throw error
      start = first
    }
  }
}
