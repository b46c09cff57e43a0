import { expect, test } from 'vitest'
import { defineJournaledActor } from 'walrus-log'
import { commonPlaces, compare } from './places.js'

const places = commonPlaces()
const PATIENT = { timeoutMs: 60_000 }

interface Cart {
  add(item: string): Promise<string[]>
  remove(item: string): Promise<string[]>
  addAndFail(item: string): Promise<void>
  items(): string[]
}
type Items = { items: string[] }

/** Its `apply` changes the state in place. */
const cartOf = (initial: Items | (() => Items)) =>
  defineJournaledActor<Cart, Items, { added?: string; removed?: string }>({
    initial,
    apply(state, { added, removed }) {
      if (added !== undefined) state.items.push(added)
      else state.items.splice(state.items.indexOf(removed!), 1)
      return state
    },
    commands: (_context, { state, persist }) => ({
      add: (added) => persist({ added }, ({ items }) => [...items]),
      remove: (removed) => persist({ removed }, ({ items }) => [...items]),
      async addAndFail(added) {
        await persist({ added })
        throw new Error('failed')
      },
      items: () => state().items,
    }),
  })

test.for(['value', 'function'])('no two actors or entities share the %s of `initial`', async (kind) => {
  const seen = await compare(places(), async ({ walrus }, see) => {
    const empty = { items: [] }
    const cart = cartOf(kind === 'value' ? empty : () => empty)
    await using carts = await walrus.entities(cart, { topic: `carts-${kind}`, partitions: 1 })
    await carts.get('ada').ask.with(PATIENT).add('medicine')
    await see('another key', () => carts.get('bob').ask.items())
    await carts.delete('ada')
    await see('a deleted key', () => carts.get('ada').ask.items())
    for (const name of ['eve', 'joe']) {
      const actor = await walrus.spawn(cart, { name: `${name}-${kind}` })
      await see(name, () => actor.ask.with(PATIENT).add(name))
    }
  })
  expect(seen).toEqual({ 'another key': [], 'a deleted key': [], eve: ['eve'], joe: ['joe'] })
})

test('an id that another method has used is refused, while it runs, afterwards, and after a reload', async () => {
  const seen = await compare(places(), async ({ walrus }, see) => {
    const open = () => walrus.entities(cartOf({ items: [] }), { topic: 'ids', partitions: 1 })
    let carts = await open()
    const ask = (id?: string) => carts.get('ada').ask.with({ ...PATIENT, id })
    const added = ask('one').add('tea')
    await see('while it runs', () => ask('one').remove('tea'))
    await added
    await ask('failed')
      .addAndFail('milk')
      .catch(() => {})
    for (const when of ['afterwards', 'after a reload']) {
      await see(when, () => ask('one').remove('tea'))
      await see(`a failed one, ${when}`, () => ask('failed').remove('milk'))
      await see(`the same method, ${when}`, () => ask('one').add('tea'))
      await carts.close()
      carts = await open()
    }
    await see('items', () => ask().items())
    await carts.close()
  })
  const refused = 'rejects INVALID_ARGUMENT id'
  expect(seen).toEqual({
    'while it runs': refused,
    afterwards: refused,
    'a failed one, afterwards': refused,
    'the same method, afterwards': ['tea'],
    'after a reload': refused,
    'a failed one, after a reload': refused,
    'the same method, after a reload': ['tea'],
    items: ['tea', 'milk'],
  })
})

interface Account {
  deposit(cents: number): Promise<number>
  balance(): number
  later(): Promise<number>
  durable(): Promise<number>
  refuse(): void
}

test.for(['balance', 'later', 'durable', 'refuse'] as const)('a replaced actor does not answer %s', async (method) => {
  const account = defineJournaledActor<Account, number, number>({
    journal: () => ({ topic: `replaced-${method}` }),
    initial: 0,
    snapshotEvery: 2,
    apply: (balance, cents) => balance + cents,
    commands: (_context, { state, persist, whenDurable }) => ({
      deposit: (cents) => persist(cents, (balance) => balance),
      balance: state,
      later: async () => state(),
      durable: () => whenDurable((balance) => balance),
      refuse() {
        throw new Error(`only ${state()} are left`)
      },
    }),
  })
  const seen = await compare(places(), async ({ walrus, peer }, see) => {
    const first = await walrus.spawn(account)
    const ask = first.ask.with(PATIENT)
    await see('before', () => Promise.all([ask.deposit(60), ask.balance(), ask.deposit(40), ask.balance()]))
    const ended = walrus.watch(first)
    const second = (await peer.spawn(account)).ask.with(PATIENT)
    await second.deposit(-100)
    // The later append must not hide the other actor's record.
    const asks = [ask[method](), ask.deposit(1)] as Promise<unknown>[]
    await see('after', () => Promise.all(asks.map((asked) => asked.catch(({ cause }) => cause.code))))
    await see('its end', async () => ((await ended).error as { code?: string }).code)
    await see('the second', () => second.deposit(5))
  })
  expect(seen).toEqual({
    before: [60, 60, 100, 100],
    after: ['PRODUCER_FENCED', 'PRODUCER_FENCED'],
    'its end': 'PRODUCER_FENCED',
    'the second': 5,
  })
})
