// Makes V8 free dead buffers in a cheap collection of the young generation.
//
// V8 starts that collection when the young generation is full, which in a large application takes 32 MiB of objects or more. Code that
// copies large records allocates few objects, so 64 MiB of dead buffers come first, and those start a major collection
// (nodejs/node#61967). This file can go once Node has V8's fix.

/** The young generation must fill up before this many bytes of buffers have been allocated. */
const PERIOD_BYTES_MAX = 32 * 1024 * 1024
/** After its first major collection, a heap up to this size starts the next at 8 MiB of buffers, so it has the shortest period. */
const SMALL_HEAP_BYTES = 32 * 1024 * 1024
const PERIOD_BYTES_MIN = 4 * 1024 * 1024
/** The period grows by this share of the rest of the heap. */
const PERIOD_SHARE_OF_HEAP = 0.4
/** The young generation is topped up after this many bytes. */
const STEP_BYTES = PERIOD_BYTES_MIN / 4
/** V8 is asked for the size of all buffers after this many bytes of noted copies. Sockets and libraries make several more for each. */
const CHECK_BYTES = STEP_BYTES / 4
/** An array of this length takes 32 KiB, which is small enough for the young generation's ordinary space. */
const GARBAGE_LENGTH = 4096
const GARBAGE_BYTES = 8 * GARBAGE_LENGTH

let copiedBytes = 0
/** The sizes of all buffers and of the young generation's objects, after the last step. */
const last = { bufferBytes: Number.POSITIVE_INFINITY, youngBytes: 0, garbage: [] as unknown[] }

/** Call this after copying a record, a job or a message into a new buffer. */
export function noteCopy(bytes: number): void {
  copiedBytes += bytes
  if (copiedBytes >= CHECK_BYTES) maybeFillYoungGeneration()
}

/** Allocates garbage until the young generation has kept pace with the buffers. */
function maybeFillYoungGeneration(): void {
  copiedBytes = 0
  if ('bun' in process.versions) return
  const v8 = process.getBuiltinModule('node:v8')
  const { external_memory: bufferBytes, used_heap_size: heapBytes } = v8.getHeapStatistics()
  last.bufferBytes = Math.min(last.bufferBytes, bufferBytes)
  const newBytes = bufferBytes - last.bufferBytes
  if (newBytes < STEP_BYTES) return
  const young = v8.getHeapSpaceStatistics().find(({ space_name }) => space_name === 'new_space')
  if (young === undefined) return
  const { space_used_size: usedBytes, space_available_size: freeBytes } = young
  const periodBytes = Math.min(
    PERIOD_BYTES_MAX,
    PERIOD_BYTES_MIN + PERIOD_SHARE_OF_HEAP * Math.max(heapBytes - SMALL_HEAP_BYTES, 0),
  )
  const dueBytes = Math.min(newBytes / periodBytes, 1) * (usedBytes + freeBytes)
  // If less is used than after the last step, a collection has emptied the generation since.
  const grownBytes = usedBytes < last.youngBytes ? usedBytes : usedBytes - last.youngBytes
  last.bufferBytes = bufferBytes
  last.youngBytes = usedBytes
  for (let left = dueBytes - grownBytes; left >= GARBAGE_BYTES; left -= GARBAGE_BYTES) {
    last.garbage = new Array(GARBAGE_LENGTH)
    last.youngBytes += GARBAGE_BYTES
  }
}
