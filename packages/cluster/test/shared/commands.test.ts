import { expect, onTestFinished, test } from 'vitest'
import { randomOf } from '../../../core/test/support/random.js'
import { OneHost } from './one-host.js'

test.each([1, 2, 3, 4])('a command becomes the owner only if no application does (seed %i)', async (seed) => {
  const host = new OneHost(randomOf(seed))
  onTestFinished(() => host.release())
  async function start(isCommand: boolean) {
    void host.start(async () => {}, { isCommand })
    await host.pass(200)
    return host.sharers.at(-1)!
  }
  const [first, command, second] = [await start(false), await start(true), await start(false)]
  host.kill(first)
  await host.pass(2000)
  expect([host.owner?.pid, host.terms]).toEqual([second.pid, 2])

  host.kill(second)
  await host.pass(500)
  const restarted = await start(false)
  await host.pass(2000)
  expect([host.owner?.pid, host.terms]).toEqual([restarted.pid, 3])

  host.kill(restarted)
  await host.pass(2000)
  expect(host.owner?.pid).toBe(command.pid)
})
