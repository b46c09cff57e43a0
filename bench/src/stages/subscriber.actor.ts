import { setTimeout as sleep } from 'node:timers/promises'
import { defineActor, type Walrus } from 'walrus-log'
import { GROUP, INPUT } from './events.js'

const POLL_MS = 20

export async function waitUntil(isDone: () => boolean, pollMs = POLL_MS): Promise<void> {
  while (!isDone()) await sleep(pollMs)
}

/** Subscribes entities in the calling thread. Returns a function that counts the handled records. */
export async function subscribeEntities(walrus: Walrus): Promise<() => number> {
  const entities = await walrus.entities(new URL('./counter.entity.js', import.meta.url), { topic: 'counters' })
  const subscription = await walrus.subscribe(INPUT, entities, { group: GROUP })
  return () => subscription.stats().handled
}

export default defineActor(
  ({ walrus, self }) => {
    let received = 0
    let handled = () => received
    return {
      async subscribeSelf() {
        await walrus.subscribe(INPUT, self, { group: GROUP })
      },
      async subscribeEntities() {
        handled = await subscribeEntities(walrus)
      },
      onRecords(records: unknown[]) {
        received += records.length
      },
      /** Polls here, so that waiting costs the main thread nothing. */
      reach: (count: number) => waitUntil(() => handled() >= count),
    }
  },
  { reentrant: true },
)
