import { expect, test } from 'vitest'
import { defineJournaledActor } from '#actors/index.js'
import { initialStateOf } from '#actors/journal/initial-state.js'
import type { AnyOptions } from '#actors/journal/journaled-options.js'

const OTHERS = { apply: (state: unknown) => state, commands: () => ({}) }
const stateOf = (options: Partial<AnyOptions>, args?: unknown) => initialStateOf(options as AnyOptions, args)

class Cart {
  readonly #items: string[]

  constructor(items: string[]) {
    this.#items = items
  }

  get items(): string[] {
    return this.#items
  }
}

test('an initial state is copied at every depth', () => {
  const list: number[] = []
  const members = [new Map([[1, list]]), new Set([{}]), new Date(5), Buffer.of(1), Object.create(null), list]
  const copy = stateOf({ initial: members }) as typeof members
  expect(copy).toStrictEqual(members)
  for (const [index, member] of members.entries()) expect(copy[index]).not.toBe(member)
  expect(copy[0].get(1)).toBe(copy[5])
})

test('what a function takes from its args is copied, and an instance that it builds is kept', () => {
  const args = { items: [] }
  expect(stateOf({ initial: ({ items }: typeof args) => items }, args)).not.toBe(args.items)
  expect((stateOf({ initial: () => new Cart(['tea']) }) as Cart).items).toEqual(['tea'])
})

test('an instance is copied through snapshot and restore, and is refused without them', () => {
  const initial = new Cart(['tea'])
  const options = { initial, snapshot: ({ items }: Cart) => items, restore: (items: string[]) => new Cart(items) }
  ;(stateOf(options) as Cart).items.push('milk')
  expect((stateOf(options) as Cart).items).toEqual(['tea'])
  expect(() => defineJournaledActor({ ...OTHERS, initial: { initial } })).toThrow(
    expect.objectContaining({ code: 'INVALID_ARGUMENT', field: 'initial' }),
  )
})

test('an instance that a function returns each time is copied through snapshot and restore', () => {
  const shared = new Cart(['tea'])
  const options = {
    initial: () => shared,
    snapshot: ({ items }: Cart) => items,
    restore: (items: string[]) => new Cart(items),
  }
  ;(stateOf(options) as Cart).items.push('milk')
  expect((stateOf(options) as Cart).items).toEqual(['tea'])
})
