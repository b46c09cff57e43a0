import {
  type ActorContext,
  type ActorDefinition,
  type ActorRef,
  type ActorSystem,
  defineActor,
  type Spawn,
  type Walrus,
} from '@walrus-log/actors'
import { describe, expectTypeOf, it } from 'vitest'
import type { Tally } from './tally.actor.js'

// Type-level tests, checked by `npm run types`. The `use` functions never run.

declare const tally: ActorRef<Tally>
declare const spawn: Spawn
declare const context: ActorContext<Tally, { start: number }>

describe('the types of an actor', () => {
  it('accept the messages of its protocol', () => {
    const use = () => {
      expectTypeOf(tally.tell.add(1)).toEqualTypeOf<void>()
      expectTypeOf(tally.tell.with({ onFull: 'drop' }).introduce(tally)).toEqualTypeOf<boolean>()
      expectTypeOf(tally.tell.with({ onFull: 'wait' }).add(1)).toEqualTypeOf<Promise<void>>()
      expectTypeOf(tally.tell.with({ onFull: 'fail' }).add(1)).toEqualTypeOf<void>()
      expectTypeOf(tally.ask.total()).toEqualTypeOf<Promise<number>>()
      expectTypeOf(tally.ask.later()).toEqualTypeOf<Promise<string>>()
      expectTypeOf(tally.ask.later('word')).toEqualTypeOf<Promise<string>>()
      expectTypeOf(tally.ask.with({ timeoutMs: 5 }).add(1)).toEqualTypeOf<Promise<void>>()
      expectTypeOf(tally).toExtend<ActorRef<object>>()
      expectTypeOf(tally).toExtend<ActorRef<Pick<Tally, 'add'>>>()
    }
    expectTypeOf(use).toBeFunction()
  })

  it('reject other messages', () => {
    const use = () => {
      // @ts-expect-error: no such message
      tally.tell.subtract(1)
      // @ts-expect-error: wrong argument type
      tally.tell.add('1')
      // @ts-expect-error: too few arguments
      tally.tell.add()
      // @ts-expect-error: too many arguments
      tally.tell.add(1, 2)
      // @ts-expect-error: wrong reply type
      const text: Promise<string> = tally.ask.total()
      // @ts-expect-error: only methods are messages
      tally.tell.version()
      // @ts-expect-error: the ref has a different protocol
      tally.tell.introduce({} as ActorRef<{ other(): void }>)
      // @ts-expect-error: invalid value for onFull
      tally.tell.with({ onFull: 'ignore' }).add(1)
      // @ts-expect-error: no such option
      void tally.ask.with({ timeLimit: 5 }).total()
      return text
    }
    expectTypeOf(use).toBeFunction()
  })

  it("require all handlers, each with the protocol's signature", () => {
    const use = () => {
      defineActor<{ add(n: number): void; total(): number }>(() => {
        let sum = 0
        return {
          add(n) {
            expectTypeOf(n).toEqualTypeOf<number>()
            sum += n
          },
          total: async () => sum,
          onStop: (end) => void expectTypeOf(end.reason).toExtend<string>(),
        }
      })
      // @ts-expect-error: a handler is missing
      defineActor<{ add(n: number): void; total(): number }>(() => ({ add() {} }))
      // @ts-expect-error: wrong reply type
      defineActor<{ total(): number }>(() => ({ total: () => 'many' }))
      // @ts-expect-error: wrong parameter type
      defineActor<{ add(n: number): void }>(() => ({ add(_n: string) {} }))
      defineActor<{ add(n: number): void }>(() => ({ add() {} }), {
        // @ts-expect-error: no such strategy
        children: 'none-for-one',
      })
    }
    expectTypeOf(use).toBeFunction()
  })

  it('are inferred from the handlers if no protocol is given', () => {
    const use = async () => {
      const greeter = spawn(defineActor(({ name }) => ({ greet: (who: string) => `${name}: ${who}`, onStart() {} })))
      expectTypeOf(greeter.ask.greet('Ada')).toEqualTypeOf<Promise<string>>()
      expectTypeOf(spawn(defineActor(() => ({ half: async (n: number) => n / 2 }))).ask.half(1)).toEqualTypeOf<
        Promise<number>
      >()
      // @ts-expect-error: wrong argument type
      greeter.tell.greet(1)
      // @ts-expect-error: hooks are not messages
      greeter.tell.onStart()
    }
    expectTypeOf(use).toBeFunction()
  })

  it("require the actor's args, whether it is spawned from a module or a definition", () => {
    const use = async () => {
      type TallyModule = typeof import('./tally.actor.js')
      const byUrl = await spawn<TallyModule>(new URL('./tally.actor.js', import.meta.url), { args: { start: 0 } })
      expectTypeOf(byUrl).toEqualTypeOf<ActorRef<Omit<Tally, 'version'>>>()
      // @ts-expect-error: the arguments are missing
      void spawn<TallyModule>('./tally.actor.js')
      // @ts-expect-error: the arguments are missing
      void spawn<TallyModule>('./tally.actor.js', { name: 'tally' })
      // @ts-expect-error: wrong argument type
      void spawn<TallyModule>('./tally.actor.js', { args: { start: '0' } })

      const plain = defineActor<{ hello(): string }>(() => ({ hello: () => 'hello' }))
      expectTypeOf(spawn(plain)).toEqualTypeOf<ActorRef<{ hello(): string }>>()
      expectTypeOf(spawn(plain, { name: 'plain' })).toEqualTypeOf<ActorRef<{ hello(): string }>>()
      const definition = {} as ActorDefinition<Tally, { start: number }>
      expectTypeOf(spawn(definition, { args: { start: 1 } })).toEqualTypeOf<ActorRef<Tally>>()
      // @ts-expect-error: the arguments are missing
      void spawn(definition)
      // @ts-expect-error: no such option
      void spawn(plain, { nam: 'plain' })
    }
    expectTypeOf(use).toBeFunction()
  })

  it('are the same whether the actor is spawned by a log or by an actor system', () => {
    const use = async (walrus: Walrus, system: ActorSystem) => {
      type TallyModule = typeof import('./tally.actor.js')
      const url = new URL('./tally.actor.js', import.meta.url)
      for (const spawner of [walrus, system]) {
        const ref = await spawner.spawn<TallyModule>(url, { bulkhead: 'slow', args: { start: 0 } })
        expectTypeOf(ref.ask.total()).toEqualTypeOf<Promise<number>>()
        // @ts-expect-error: no such message
        ref.tell.subtract(1)
        // @ts-expect-error: the arguments are missing
        void spawner.spawn<TallyModule>(url)
        // @ts-expect-error: no such option
        void spawner.spawn<TallyModule>(url, { bulkheads: 'slow', args: { start: 0 } })
      }
      const plain = defineActor<{ hello(): string }>(() => ({ hello: () => 'hello' }))
      expectTypeOf(walrus.spawn(plain)).toEqualTypeOf<Promise<ActorRef<{ hello(): string }>>>()
      expectTypeOf(system.spawn(plain)).toEqualTypeOf<ActorRef<{ hello(): string }>>()
      expectTypeOf(walrus.ref().unref()).toEqualTypeOf<Walrus>()
    }
    expectTypeOf(use).toBeFunction()
  })

  it("also apply to the actor's own context", () => {
    const use = () => {
      expectTypeOf(context.args).toEqualTypeOf<{ start: number }>()
      expectTypeOf(context.self).toEqualTypeOf<ActorRef<Tally>>()
      context.become({ add: (n) => void expectTypeOf(n).toEqualTypeOf<number>() })
      context.watch(tally)
      context.forward(tally)
      // @ts-expect-error: not a handler of the protocol
      context.become({ subtract: () => {} })
      // @ts-expect-error: the delay is missing
      context.timers.once('key', () => {})
    }
    expectTypeOf(use).toBeFunction()
  })
})
