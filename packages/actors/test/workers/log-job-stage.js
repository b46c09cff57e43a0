import { defineActor } from 'walrus-log'

// An actor whose thread ends at the job 'poison'.
export default defineActor(({ walrus }) => ({
  async onStart() {
    const queue = await walrus.queue('jobs')
    queue.work((input) => input === 'poison' && process.exit(1), { onFailed() {} })
  },
}))
