// Ignores two refusals, and leaves its producer open.

import { defineActor } from '#actors/index.js'

export default defineActor((context) => ({
  async load() {
    // A producer refuses all records until its `producerId` has opened.
    const producer = (await context.walrus.topic('trips', { codec: 'json' })).producer({ producerId: 'loader' })
    producer.send(1)
    producer.send(2)
  },
}))
