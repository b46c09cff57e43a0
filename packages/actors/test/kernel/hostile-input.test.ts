import { describe, expect, it } from 'vitest'
import { defineActor } from '#actors/system/kernel/define-actor.js'
import type { ActorRef } from '#actors/system/kernel/ref.js'
import { defineRouter } from '#actors/system/kernel/router.js'
import { TestSystem } from '#actors/testkit/test-system.js'
import { SEED } from '../support/seeded.js'

// Input that TypeScript would reject, but that JavaScript callers can pass.

const refused = (field: string) => expect.objectContaining({ code: 'INVALID_ARGUMENT', field })
const NON_REFS = [undefined, null, 0, '', 'x', Symbol('s'), {}, [], () => {}, { address: {} }]
const NON_OBJECTS = [null, 0, '', Symbol('s'), () => {}]
const NON_FUNCTIONS = [undefined, null, 0, 'x', {}, []]

describe('invalid input', () => {
  it('spawn() rejects a value that is not an actor definition', () => {
    const system = new TestSystem({ seed: SEED })
    for (const what of [undefined, null, 0, {}, () => ({}), { kind: 'walrus-actor' }]) {
      expect(() => system.spawn(what as never)).toThrow(refused('definition'))
    }
    expect(system.kernel().cells.count).toBe(1)
  })

  it('defineActor() rejects an invalid setup function or invalid options', () => {
    const setUp = () => ({})
    for (const value of NON_FUNCTIONS) expect(() => defineActor(value as never)).toThrow(refused('setUp'))
    for (const value of NON_OBJECTS) expect(() => defineActor(setUp, value as never)).toThrow(refused('options'))
    expect(() => defineActor(setUp, { reentrent: true } as never)).toThrow(refused('reentrent'))
    expect(() => defineActor(setUp, { reentrant: 1 } as never)).toThrow(refused('reentrant'))
    for (const overlapMax of [0, -1, 1.5, Number.NaN, '5']) {
      expect(() => defineActor(setUp, { overlapMax } as never)).toThrow(refused('overlapMax'))
    }
    expect(() => defineActor(setUp, { children: 'all' } as never)).toThrow(refused('children'))
  })

  it('watch, unwatch, stop, kill, forward and register reject a value that is not a ref', async () => {
    const system = new TestSystem({ seed: SEED })
    const { kernel } = { kernel: system.kernel() }
    type Call = 'watch' | 'unwatch' | 'stop' | 'kill' | 'forward' | 'register'
    const calls: readonly Call[] = ['watch', 'unwatch', 'stop', 'kill', 'forward', 'register']
    const given = new Map<number, unknown>(NON_REFS.entries())
    const trying = defineActor<{ try(call: Call, index: number): unknown }>((context) => ({
      try(call, index) {
        const value = given.get(index) as never
        if (call === 'register') return context.registry.register('name', (value ?? null) as never)
        return void context[call](value)
      },
    }))
    const ref = system.spawn(trying, { supervision: { onFailure: 'resume' } })
    for (const [index, value] of given) {
      for (const call of ['watch', 'stop', 'kill'] as const) {
        expect(() => kernel[call](value as never)).toThrow(refused('ref'))
      }
      for (const call of calls) {
        // `stop()` without an argument is valid: the actor stops itself.
        if (call === 'stop' && value === undefined) continue
        await expect(system.until(ref.ask.try(call, index))).rejects.toMatchObject({
          code: 'ACTOR_FAILED',
          cause: { code: 'INVALID_ARGUMENT', field: 'ref' },
        })
      }
    }
    expect(kernel.watches.count).toBe(0)
    expect(() => kernel.watch(ref, { signal: 5 } as never)).toThrow(refused('signal'))
    expect(() => kernel.watch(ref, { timeout: 5 } as never)).toThrow(refused('timeout'))
    expect(kernel.watches.count).toBe(0)
  })

  it('tell.with() and ask.with() reject invalid options', () => {
    const system = new TestSystem({ seed: SEED })
    const { tell, ask } = system.spawn(defineActor<{ ping(): void }>(() => ({ ping() {} })))
    for (const value of [undefined, ...NON_OBJECTS]) {
      expect(() => tell.with(value as never)).toThrow(refused('options'))
      expect(() => ask.with(value as never)).toThrow(refused('options'))
    }
    expect(() => tell.with({ onFul: 'wait' } as never)).toThrow(refused('onFul'))
    expect(() => ask.with({ timeLimit: 5 } as never)).toThrow(refused('timeLimit'))
    expect(() => ask.with({ signal: {} } as never)).toThrow(refused('signal'))
  })

  it('errors about invalid options have the same form in every call', () => {
    const system = new TestSystem({ seed: SEED })
    const idle = defineActor<{ ping(): void }>(() => ({ ping() {} }))
    const { tell, ask } = system.spawn(idle)
    const refusals: [() => unknown, string][] = [
      [
        () => tell.with({ onFull: 'ignore' } as never),
        `tell.with: onFull must be one of "wait", "block", "fail", "drop"; got "ignore"`,
      ],
      [() => ask.with({ timeoutMs: 0 }), 'ask.with: timeoutMs must be a number of milliseconds above 0; got 0'],
      [() => system.spawn(idle, { stashMax: 0.5 }), 'spawn: stashMax must be an integer of at least 0; got 0.5'],
      [
        () => system.spawn(idle, { mailbox: { byte: 1 } } as never),
        'spawn: there is no option mailbox.byte; the options are bytesMax',
      ],
    ]
    for (const [call, message] of refusals) expect(call).toThrow(message)
  })

  it('the registry and spawn() reject invalid names', async () => {
    const system = new TestSystem({ seed: SEED })
    const { registry } = system.kernel()
    for (const name of [undefined, null, 0, '', {}, Symbol('s')]) {
      await expect(registry.find(name as never)).rejects.toThrow(refused('name'))
      expect(() => registry.subscribe(name as never, () => {})).toThrow(refused('name'))
    }
    for (const call of NON_FUNCTIONS) expect(() => registry.subscribe('a', call as never)).toThrow(refused('onChange'))
    expect(registry.count).toBe(0)
    for (const name of ['', 'a/b', '$a', 'a\0', 'a\n', 'x'.repeat(201)]) {
      expect(() =>
        system.spawn(
          defineActor(() => ({})),
          { name },
        ),
      ).toThrow(refused('name'))
    }
    const odd = system.spawn(
      defineActor(() => ({})),
      { name: '__proto__' },
    )
    await system.until(system.kernel().stop(odd))
  })

  it('a router fails if its routees or pool are invalid', async () => {
    const system = new TestSystem({ seed: SEED })
    const router = defineRouter<{ ping(): void }>({ by: 'round-robin' })
    const pool = { of: defineActor<{ ping(): void }>(() => ({ ping() {} })), size: 1 }
    for (const args of [
      { routees: 5 },
      { routees: [undefined] },
      { routees: [{}] },
      { pool: 5 },
      { pool: { ...pool, size: 0 } },
      { pool: { ...pool, size: '3' } },
      { pool: { ...pool, of: undefined } },
      { poll: pool },
      5,
    ]) {
      const ended = system
        .kernel()
        .watch(system.spawn(router, { args: args as never, supervision: { onFailure: 'stop' } }))
      expect(await system.until(ended)).toMatchObject({ reason: 'failed', error: { code: 'INVALID_ARGUMENT' } })
    }
    expect(system.kernel().cells.count).toBe(1)
  })
})

describe('an actor that throws an unusual value', () => {
  const nasty: [string, () => unknown][] = [
    ['undefined', () => undefined],
    ['an object without toString', () => Object.create(null)],
    ['a symbol', () => Symbol('s')],
    [
      'a proxy that throws',
      () =>
        new Proxy(
          {},
          {
            getPrototypeOf() {
              throw new Error('trap')
            },
          },
        ),
    ],
    [
      'an error whose stack throws',
      () =>
        Object.defineProperty(new Error('e'), 'stack', {
          get: () => {
            throw new Error('trap')
          },
        }),
    ],
    ['an error whose message is not a string', () => Object.assign(new Error('e'), { message: Object.create(null) })],
    [
      'an error that is its own cause',
      () => {
        const error = new Error('e')
        error.cause = error
        return error
      },
    ],
  ]
  it.each(nasty)('rejects the ask and keeps working when the value is %s', async (_name, make) => {
    const system = new TestSystem({ threads: 2, seed: SEED })
    const throwing = defineActor<{ fail(): void; reject(): Promise<void>; ping(): string }>(() => ({
      fail() {
        throw make()
      },
      reject: () => Promise.reject(make()),
      ping: () => 'pong',
    }))
    const ref = system.spawnIn(1, throwing, { supervision: { onFailure: 'resume' } })
    for (const { ask } of [ref, system.refIn(0, ref)] as ActorRef<{ fail(): void; reject(): void; ping(): string }>[]) {
      await expect(system.until(ask.fail())).rejects.toMatchObject({ code: 'ACTOR_FAILED' })
      await expect(system.until(ask.reject())).rejects.toMatchObject({ code: 'ACTOR_FAILED' })
      expect(await system.until(ask.ping())).toBe('pong')
    }
  })
})

describe('an actor whose reply throws when it is inspected', () => {
  it('rejects only that ask, and keeps working', async () => {
    const system = new TestSystem({ threads: 2, seed: SEED })
    const trap = {
      enumerable: true,
      get: () => {
        throw new Error('trap')
      },
    }
    const answering = defineActor<{ odd(): object; ping(): string }>(() => ({
      odd: () => Object.defineProperty({}, 'then', trap),
      ping: () => 'pong',
    }))
    const ref = system.spawnIn(1, answering)
    for (const { ask } of [ref, system.refIn(0, ref)]) {
      await expect(system.until(ask.odd())).rejects.toMatchObject({ code: 'ACTOR_FAILED' })
      expect(await system.until(ask.ping())).toBe('pong')
    }
  })
})
