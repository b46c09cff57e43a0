// Makes V8 free dead buffers in a cheap collection of the young generation.
//
// V8 starts that collection when the young generation is full, which in a large application takes 32 MiB of objects or more. Code that
// copies large records allocates few objects, so 64 MiB of dead buffers come first, and those start a major collection
// (nodejs/node#61967). This file can go once Node has V8's fix.

/** The young generation must fill up within this many bytes of copies. That is half of what starts a major collection. */
const PERIOD_BYTES = 32 * 1024 * 1024
/** How many bytes are copied between two looks at the heap. */
const STEP_BYTES = PERIOD_BYTES / 16
/** An array of this length takes 32 KiB, which is small enough for the young generation's ordinary space. */
const GARBAGE_LENGTH = 4096
const GARBAGE_BYTES = 8 * GARBAGE_LENGTH

const young = { copiedBytes: 0, usedBytes: 0, garbage: [] as unknown[] }

/** Call this after copying a record, a job or a message into a new buffer. */
export function noteCopy(bytes: number): void {
  young.copiedBytes += bytes
  if (young.copiedBytes >= STEP_BYTES) fillYoungGeneration()
}

/** Allocates garbage until the young generation has kept pace with the copies. */
function fillYoungGeneration(): void {
  const share = Math.min(young.copiedBytes / PERIOD_BYTES, 1)
  young.copiedBytes = 0
  if ('bun' in process.versions) return
  const spaces = process.getBuiltinModule('node:v8').getHeapSpaceStatistics()
  const space = spaces.find(({ space_name }) => space_name === 'new_space')
  if (space === undefined) return
  const { space_used_size: usedBytes, space_available_size: freeBytes } = space
  // If less is used than at the last look, there has just been a collection.
  const grownBytes = usedBytes - young.usedBytes
  const missingBytes = grownBytes < 0 ? 0 : Math.max(share * (usedBytes + freeBytes) - grownBytes, 0)
  for (let bytes = GARBAGE_BYTES; bytes <= missingBytes; bytes += GARBAGE_BYTES)
    young.garbage = new Array(GARBAGE_LENGTH)
  young.usedBytes = usedBytes + missingBytes
}
