// This file imports the unbundled modules, so that it can make one consumer's commits fail.

import { WalrusError } from '@walrus-log/core'
import { expect, onTestFinished, test, vi } from 'vitest'
import { ConsumerSession } from '#actors/log/groups/consumer-session.js'
import { Slots } from '#actors/log/groups/each/slots.js'
import { withTestKit } from '#actors/testkit/with-test-kit.js'

test('slots go to a lower priority while the commits of the higher one fail at once', () =>
  withTestKit(async (kit) => {
    const calls: string[] = []
    const slots = new Slots(1)
    const start = async (name: string, priority: number): Promise<void> => {
      const topic = await kit.walrus.topic<string>(name, { codec: 'utf8' })
      await topic.appendBatch([`${name} 0`, `${name} 1`])
      void topic.consumer('g').each(({ value }) => calls.push(value), { slots, priority })
      await kit.until(kit.sleep(100))
    }
    const { commitNext } = ConsumerSession.prototype
    let failing: object | undefined
    const spy = vi.spyOn(ConsumerSession.prototype, 'commitNext').mockImplementation(async function (this: object) {
      failing ??= this
      if (this !== failing) return commitNext.call(this)
      await kit.sleep(10)
      throw new WalrusError('STORE_UNAVAILABLE', 'the store is down')
    })
    onTestFinished(() => spy.mockRestore())
    await start('high', 1)
    await start('low', 0)
    expect(calls).toEqual(['high 0', 'low 0', 'low 1'])
    spy.mockRestore()
    await kit.until(kit.sleep(100))
    expect(calls.slice(3)).toEqual(['high 1'])
  }))
