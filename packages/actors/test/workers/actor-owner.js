// @ts-nocheck
import { defineActor, defineJournaledActor } from '#actors/index.js'

const counter = defineJournaledActor({
  initial: 0,
  apply: (count) => count + 1,
  commands: (_context, { persist, state }) => ({ onRecords: () => persist({}), count: () => state() }),
})

/** Opens one of everything that outlives a call. It catches no error, so a rejection at its end would end the thread. */
export default defineActor(({ walrus, self, args: { witness } }) => {
  let life
  const saw = (kind, value) => void witness.tell.saw(life, kind, value)
  const ended = (kind, running) => void running.then(() => witness.tell.ended(life, kind))
  const loop = (kind, body) => ended(kind, body())

  return {
    async onStart() {
      life = await witness.ask.born()
      const topic = await walrus.topic('events')
      const queue = await walrus.queue('jobs')
      const copies = await walrus.topic('copies')
      ended(
        'each',
        topic.consumer('each').each(({ value }) => saw('each', value)),
      )
      ended(
        'transform',
        topic.consumer('transform').transform(({ value }, tx) => {
          saw('transform', value)
          tx.append(copies, value)
        }),
      )
      loop('loop', async () => {
        for await (const { value } of topic.consumer('loop')) saw('loop', value)
      })
      const polled = topic.consumer('read')
      loop('read', async () => {
        try {
          for (;;) for (const { value } of await polled.read({ wait: true })) saw('read', value)
        } catch (error) {
          if (error.code !== 'CLOSED') throw error
        }
      })
      for (const [kind, options] of [
        ['follow', { from: 'end' }],
        ['positions', { positions: [], from: 'end' }],
      ]) {
        const batches = topic.read({ ...options, follow: true })
        loop(kind, async () => {
          for await (const batch of batches) for (const { value } of batch) saw(kind, value)
        })
      }
      ended('work', queue.work((value) => saw('work', value)).closed)
      ended('subscription', (await walrus.subscribe(topic, self, { group: 'subscription' })).ended)
      const counters = await walrus.entities(counter, { topic: 'counters', partitions: 1 })
      ended('entities', (await walrus.subscribe('events', counters, { group: 'entities' })).ended)
      witness.tell.started(life)
    },
    onRecords(records) {
      for (const { value } of records) saw('subscription', value)
    },
    fail() {
      throw new Error('a bug')
    },
  }
})
