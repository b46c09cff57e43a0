// @ts-check
import { defineJournaledActor, transfer } from '#actors/index.js'

/** @typedef {import('#actors/index.js').ActorRef<{ arrive(): void }>} GateRef */

/**
 * @typedef {object} Album
 * @property {(image: unknown) => void} add
 * @property {() => unknown[]} images
 * @property {() => Uint8Array} first
 * @property {() => SharedArrayBuffer} sharedMemory
 * @property {(image: unknown, gate: GateRef) => void} addAndAwaitAbort
 * @property {(image: unknown, begun: Int32Array) => void} addAndCompute
 */

/** @type {typeof defineJournaledActor<Album, unknown[], { image: unknown }>} */
const defineAlbum = defineJournaledActor

export default defineAlbum({
  initial: () => [],
  apply: (images, { image }) => [...images, image],
  commands: ({ askSignal }, { state, persist }) => ({
    add: (image) => persist({ image }),
    images: () => state(),
    /** Marks a buffer that the state still holds. */
    first: () => transfer(/** @type {Uint8Array} */ (state()[0])),
    sharedMemory: () => new SharedArrayBuffer(4),
    async addAndAwaitAbort(image, gate) {
      const signal = askSignal()
      void persist({ image })
      gate.tell.arrive()
      await new Promise((resolve) => signal.addEventListener('abort', resolve))
      signal.throwIfAborted()
    },
    addAndCompute(image, begun) {
      const signal = askSignal()
      void persist({ image })
      Atomics.store(begun, 0, 1)
      for (;;) signal.throwIfAborted()
    },
  }),
})
