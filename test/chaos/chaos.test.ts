import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { randomOf, SEED } from '../../packages/core/test/support/random.js'
import { Chaos } from './chaos.js'

test('the bank loses no money while its processes are killed, paused and restarted', async () => {
  const signals: string[] = []
  const checked = await new Chaos(temporaryDirectory(), randomOf(SEED), (line) => signals.push(line)).run(15)
  expect(signals).not.toEqual([])
  expect(checked.join('\n')).toMatch(/^[1-9]\d* transfers/m)
  expect(checked.join('\n')).toMatch(/^[1-9]\d* fees/m)
})
