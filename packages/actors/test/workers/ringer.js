import { workerData } from 'node:worker_threads'
import { ring } from '#actors/runtime/lanes/doorbell.js'

// Increments the work word and rings the doorbell, `rings` times.
const { words, bell, work, rings } = /** @type {{ words: Int32Array, bell: number, work: number, rings: number }} */ (
  workerData
)
for (let count = 0; count < rings; count++) {
  Atomics.add(words, work, 1)
  ring(words, bell)
}
