import { expect, test } from 'vitest'
import { defineActor, withTestKit } from '#actors/index.js'

test("no job fails because its actor's onStop closes what the handler uses", () =>
  withTestKit(async (kit) => {
    const queue = await kit.walrus.queue('jobs')
    for (let job = 0; job < 50; job++) await queue.add(job)
    let [isOpen, refused] = [true, 0]
    const store = async (): Promise<void> => {
      await kit.sleep(10)
      if (!isOpen) throw new Error(`the database is closed (${++refused})`)
    }
    const owner = defineActor(({ walrus }) => ({
      onStart: async () => void (await walrus.queue('jobs')).work(store, { parallel: 4 }),
      onStop() {
        isOpen = false
        return kit.sleep(500)
      },
    }))
    const ref = await kit.walrus.spawn(owner)
    await kit.advance(55)
    await kit.until(kit.walrus.stop(ref))
    expect(refused).toBe(4)
    expect(await queue.counts()).toMatchObject({ failed: 0, delayed: 0, running: 0 })
  }))
