import { expect, test } from 'vitest'
import { EntityState } from '#actors/entities/storage/entity-state.js'
import { KeyEntry } from '#actors/entities/storage/entry.js'
import type { AnyOptions } from '#actors/journal/journaled-options.js'

test('the reply can still be recovered if the state is stored between two events of one command', () => {
  const options = {} as AnyOptions
  const headers = { id: 'order', of: 2 }
  const memory = new EntityState(0)
  memory.noteEvents(headers, [Uint8Array.of(1)], 1, 0)
  const restored = EntityState.restore(1, memory.store(options, 0, 0).done, options)
  restored.noteEvents(headers, [Uint8Array.of(2)], 3, 0)
  const { before, events } = restored.begunOf('order')?.past ?? {}
  expect([before, events?.map(([byte]) => byte)]).toEqual([0, [1, 2]])
})

test('an entry keeps each message without an event until that message is deleted', () => {
  const entry = new KeyEntry('key')
  const add = (call: number) => entry.addEventless({ call, source: undefined })
  for (const call of [0, 0]) add(call)
  for (const call of [1, undefined]) entry.deleteEventless(call)
  expect(entry.eventless).toBe(0)
  for (const call of [1, 2]) add(call)
  entry.deleteEventless(1)
  expect(entry.eventless).toEqual(new Set([0, 2]))
  for (const call of [0, 2]) entry.deleteEventless(call)
  expect(entry.eventless).toBeUndefined()
})
