import { defineActor } from 'walrus-log'

// A stage whose thread ends during its third call, whichever record that has.
export default defineActor(({ walrus }) => ({
  async onStart() {
    let calls = 0
    const consumer = (await walrus.topic('t')).consumer('stage')
    consumer.each(() => ++calls === 3 && process.exit(1), { parallel: 4, deadLetters: 'dead' }).catch(() => {})
  },
}))
