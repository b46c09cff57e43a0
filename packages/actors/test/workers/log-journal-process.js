// @ts-check
// Sends asks to journaled actors until this process is killed, and reports their replies.
import { Walrus } from '#actors/index.js'

const { directory, durability, actors } = JSON.parse(process.argv[2])
const IN_FLIGHT = 32
const walrus = await Walrus.open(directory, { durability })
for (const { actor, module, placement } of actors) {
  void walrus.spawn(new URL(module, import.meta.url), { name: actor, placement }).then((ref) => askOn(actor, ref))
}

/**
 * @param {string} actor
 * @param {import('#actors/index.js').ActorRef<import('./journal-counting.js').Counting>} ref
 */
async function askOn(actor, ref) {
  for (let round = 0; ; round++) {
    const asks = Array.from({ length: IN_FLIGHT }, (_, index) => {
      if (index % 5 === 4) return ref.ask.look()
      return index % 3 === 2 ? ref.ask.addTwo() : ref.ask.add()
    })
    for (const ask of asks) {
      void ask.then(
        (state) => process.send?.({ actor, ...state }),
        (error) => process.send?.({ actor, error: String(error), code: error.code }),
      )
    }
    await Promise.allSettled(asks)
    // Fail occasionally, to cause a restart while the other actors are busy.
    if (round % 20 === 19) await ref.ask.fail().catch(() => {})
  }
}
