import { parentPort, workerData } from 'node:worker_threads'
import { PARTITION_WRITTEN_AT, PARTITION_WRITTEN_SELECT_AT, partitionAt } from '#actors/runtime/memory/layout.js'
import { SharedMemory } from '#actors/runtime/memory/shared-memory.js'

// Updates a point as fast as possible until told to stop. Its three fields are related, so a torn read is detectable.
const { buffers, slot, stop, movesMin } =
  /** @type {{ buffers: import('#actors/runtime/memory/shared-memory.js').SharedBuffers, slot: number, stop: Int32Array, movesMin: number }} */ (
    workerData
  )
const memory = new SharedMemory(buffers)
const at = partitionAt(slot)
let moves = 0
while (moves < movesMin || Atomics.load(stop, 0) === 0) {
  moves++
  memory.writePoint(at + PARTITION_WRITTEN_SELECT_AT, at + PARTITION_WRITTEN_AT, moves, moves * 3, 2 ** 52 + moves)
}
parentPort?.postMessage(moves)
