import { expect, test } from 'vitest'
import type { Durability, Walrus } from '#actors/index.js'
import { openInlineLog, openLog, temporaryDirectory } from './fixture.js'

const acknowledged = async (walrus: Walrus, name: string): Promise<string> =>
  (await (await walrus.topic(name)).append(Buffer.of(1))).durability

async function run(directory: string, durability: Durability, use: (walrus: Walrus) => Promise<void>): Promise<void> {
  const walrus = await openInlineLog(directory, { durability })
  await use(walrus)
  await walrus.close()
}

test("a log's default holds for its run, and a topic's own durability for good", async () => {
  const directory = temporaryDirectory()
  await run(directory, 'none', async (walrus) => {
    await walrus.topic('own', { durability: 'os' })
    await (await walrus.topic('altered')).alter({ durability: 'none' })
    expect(await acknowledged(walrus, 'plain')).toBe('none')
  })
  for (const durability of ['disk', 'os', 'disk'] as const) {
    await run(directory, durability, async (walrus) => {
      const expected = ['none', 'os', durability]
      expect((await walrus.topics()).map((topic) => topic.durability)).toEqual(expected)
      expect(await Promise.all(['altered', 'own', 'plain'].map((name) => acknowledged(walrus, name)))).toEqual(expected)
    })
  }
})

test('a process of a shared log never weakens a topic for another', async () => {
  const directory = temporaryDirectory()
  const script = await openLog(directory, { shared: true, durability: 'os' })
  const application = await openLog(directory, { shared: true, durability: 'disk' })
  expect(await acknowledged(script, 'orders')).toBe('os')
  expect(await acknowledged(application, 'orders')).toBe('disk')
  await script.topic('orders')
  expect(await acknowledged(application, 'orders')).toBe('disk')
})

test.each<Durability>(['os', 'disk'])(
  "a command leaves a topic's durability alone, if the owner's is %s",
  async (durability) => {
    const directory = temporaryDirectory()
    const owner = await openLog(directory, { shared: true, durability })
    const application = await openLog(directory, { shared: true, durability: 'os' })
    expect(await acknowledged(application, 'orders')).toBe('os')
    const options = { shared: true, isGuest: true, isCommand: true }
    await (await openLog(directory, options)).topic('orders', { create: false })
    expect(await acknowledged(application, 'orders')).toBe('os')
    expect(await acknowledged(owner, 'orders')).toBe(durability)
  },
)
