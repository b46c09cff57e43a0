import { expectTypeOf, test } from 'vitest'
import {
  type ActorDefinition,
  type ActorRef,
  defineJournaledActor,
  type Subscription,
  type Walrus,
} from '#actors/index.js'

interface Account {
  deposit(cents: number): number
  name(): string
}

type Event = { deposited: number } | { named: string }

interface State {
  cents: number
  name: string
}

test('a journaled actor is typed by its protocol, and its commands and events are type-checked', () => {
  const account = defineJournaledActor<Account, State, Event, { name: string }>({
    initial: ({ name }) => ({ cents: 0, name }),
    apply(state, event) {
      return 'named' in event ? { ...state, name: event.named } : { ...state, cents: state.cents + event.deposited }
    },
    commands(context, { state, persist, whenDurable }) {
      expectTypeOf(context.args).toEqualTypeOf<{ name: string }>()
      expectTypeOf(state()).toEqualTypeOf<State>()
      expectTypeOf(persist).toBeCallableWith([{ deposited: 1 }, { named: 'x' }])
      expectTypeOf(whenDurable(async (after) => after.cents)).toEqualTypeOf<Promise<number>>()
      // @ts-expect-error: no such event
      const bad = () => persist({ withdrawn: 1 })
      expectTypeOf(bad).toBeFunction()
      return {
        deposit: (cents) => persist({ deposited: cents }, (after) => after.cents),
        name: () => state().name,
      }
    },
  })
  expectTypeOf(account).toEqualTypeOf<ActorDefinition<Account, { name: string }>>()
  defineJournaledActor<Account, State, Event>({
    initial: { cents: 0, name: '' },
    apply: (state) => state,
    // @ts-expect-error: a command is missing
    commands: () => ({ deposit: () => 1 }),
  })
})

test('a subscription must name a method of the actor', () => {
  const subscribe = (walrus: Walrus, ref: ActorRef<{ onScores(records: unknown[]): void }>) => {
    expectTypeOf(walrus.subscribe('scores', ref, { group: 'g', method: 'onScores' })).toEqualTypeOf<
      Promise<Subscription<unknown>>
    >()
    // @ts-expect-error: no such method
    return walrus.subscribe('scores', ref, { group: 'g', method: 'onGames' })
  }
  expectTypeOf(subscribe).toBeFunction()
})
