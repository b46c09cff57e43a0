import fs from 'node:fs'
import { defineActor } from '#actors/index.js'

/** Its consumer creates the file `gate`, and blocks the thread until the file is gone. */
export default defineActor(({ walrus, args: { gate } }) => ({
  async onStart() {
    const events = await walrus.topic('events')
    void events.consumer('stage').each(() => {
      fs.writeFileSync(gate, '')
      while (fs.existsSync(gate)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5)
    })
  },
}))
