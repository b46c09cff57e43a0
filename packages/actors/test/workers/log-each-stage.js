import { defineActor } from 'walrus-log'

// A stage whose thread ends at the record 'poison', and at the message `exit`.
export default defineActor(({ walrus }) => ({
  async onStart() {
    const consumer = (await walrus.topic('t')).consumer('stage')
    consumer.each(({ value }) => value === 'poison' && process.exit(1), { deadLetters: 'dead' }).catch(() => {})
  },
  exit: () => process.exit(1),
}))
