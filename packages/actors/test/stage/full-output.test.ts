import { expect, test } from 'vitest'
import { withTestKit } from '#actors/index.js'
import { codeOf, collectWarnings, fill, numbers, sortedValuesOf } from '../transaction/support.js'

test.for([5, 100])('closing a stage whose output is full never counts as a crash: %i records', (count) =>
  withTestKit(async (kit) => {
    const warnings = collectWarnings()
    const input = await fill(kit.walrus, 'in', count, 2)
    const out = await kit.walrus.topic<number>('out', { codec: 'json', bufferBytes: 1 })
    await out.createGroup('sink')
    await out.append(-1)
    const start = (follow: boolean) => {
      const consumer = input.consumer('g', { follow })
      const options = { deadLetters: 'dead', recordsMax: 10 }
      return { consumer, ended: codeOf(consumer.transform(({ value }, tx) => tx.append(out, value), options)) }
    }
    for (let closes = 0; closes < 10; closes++) {
      const { consumer, ended } = start(true)
      await kit.advance(5000)
      await kit.until(Promise.all([codeOf(consumer.close(closes % 2 === 0 ? {} : { deadlineMs: 500 })), ended]))
    }
    expect((await input.describeGroup('g')).lag).toBe(count)
    await out.alter({ bufferBytes: 2 ** 20 })
    expect(await kit.until(start(false).ended)).toBe('resolved')
    expect(await sortedValuesOf(out)).toEqual([-1, ...numbers(count)])
    expect(warnings.filter((warning) => !warning.includes('waits for room'))).toEqual([])
  }),
)
