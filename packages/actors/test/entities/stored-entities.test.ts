import { expect, onTestFinished, test, vi } from 'vitest'
import type { StoredEntity } from '#actors/index.js'
import { below, randomOf } from '../../../core/test/support/random.js'
import { type Definition, simulatedType } from './simulated-type.js'

const sums: Definition = {
  initial: 0,
  keepEvents: false,
  apply: (sum, number) => sum + number,
  commands: (_context, { persist }) => ({ add: (number: number) => persist(number) }),
}

const sumOf = ({ state, events }: StoredEntity): number =>
  events.reduce((sum, { value }) => sum + (value as number), (state?.value as number) ?? 0)

test('the stored state plus later events equals the current state, across checkpoints and compaction', async () => {
  const random = randomOf(1)
  const { start, ask, outcome, stored, log } = simulatedType(true, { partitions: 2, awakeMax: 1, replayMax: 12 })
  await start(sums)
  const model = new Map<string, number>()
  const seen = new Set<boolean>()
  for (let number = 1; number <= 80; number++) {
    const key = `key ${below(random, 5)}`
    await outcome(ask(key, 'add', number))
    model.set(key, (model.get(key) ?? 0) + number)
    if (random() < 0.2) log.compact()
    const [other, sum] = [...model][below(random, model.size)]
    const entity = (await outcome(stored.get(other))) as StoredEntity
    expect(sumOf(entity)).toBe(sum)
    expect(entity.isCurrent).toBe(entity.state?.value === sum)
    seen.add(entity.isCurrent)
  }
  expect(seen.size).toBe(2)
  expect(await outcome(stored.get('key 9'))).toBeUndefined()
})

test("if a key's state could not be stored, its events from before the checkpoint are returned", async () => {
  const warnings = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warnings.mockRestore())
  const { start, ask, outcome, stored } = simulatedType(false)
  const runner = await start({ ...sums, snapshot: (sum) => (sum === 13 ? () => {} : sum) })
  await outcome(ask('unlucky', 'add', 13))
  await runner.stop()
  expect(await outcome(stored.get('unlucky'))).toMatchObject({ isCurrent: false, state: null, events: [{ value: 13 }] })
})
