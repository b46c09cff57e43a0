// @ts-check
import { defineActor } from '#actors/index.js'

/**
 * @typedef {{ partition: number, offset: number, value: string }} Seen
 * @typedef {{
 *   onRecords(records: readonly import('#actors/index.js').SubscribedRecord<string>[]): Promise<unknown>
 *   seen(): { records: Seen[], largest: number, mostAtOnce: number }
 *   letGo(): void
 *   follow(topic: string, group: string): Promise<void>
 * }} Subscribed
 */

/** The records received. All incarnations in this thread share the list, so that it survives a restart. @type {Seen[]} */
const records = []
let calls = 0
let largest = 0
let mostAtOnce = 0

export default defineActor(
  /** @param {import('#actors/index.js').ActorContext<Subscribed, { failAt?: number[], isHeld?: boolean, reentrant?: boolean, answersTimer?: boolean } | undefined>} context */
  ({ args, self, walrus }) => {
    /** @type {() => void} */
    let letGo = () => {}
    let held = args?.isHeld
      ? new Promise((/** @type {(value?: unknown) => void} */ resolve) => {
          letGo = resolve
        })
      : undefined
    let atOnce = 0
    return {
      async onRecords(given) {
        largest = Math.max(largest, given.length)
        mostAtOnce = Math.max(mostAtOnce, ++atOnce)
        await held
        atOnce--
        if (args?.failAt?.includes(calls++)) throw new Error('told to fail')
        for (const { partition, offset, value } of given) records.push({ partition, offset, value })
        return args?.answersTimer ? setTimeout(() => {}, 0) : undefined
      },
      seen: () => ({ records: [...records], largest, mostAtOnce }),
      letGo() {
        held = undefined
        letGo()
      },
      async follow(topic, group) {
        await walrus.subscribe(topic, self, { group })
      },
    }
  },
  { reentrant: true },
)
