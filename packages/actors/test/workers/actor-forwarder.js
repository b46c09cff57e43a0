// @ts-check
import { defineActor, transfer } from '#actors/index.js'

/** @typedef {{ to: import('#actors/index.js').ActorRef<object>, marksAgain?: boolean }} Args */

export default defineActor((/** @type {import('#actors/index.js').ActorContext<object, Args>} */ { args, forward }) => {
  let bytesLeft = -1
  const pass = () => void forward(args.to)
  return {
    note: pass,
    awaitAbort: pass,
    seen: pass,
    /** @param {Uint8Array} bytes */
    giveBack(bytes) {
      if (args.marksAgain) transfer(bytes)
      pass()
      bytesLeft = bytes.byteLength
    },
    keptBytes: () => bytesLeft,
  }
})
