import { checkEntitiesOptions, type EntitiesOptions } from '#actors/entities/entities-options.js'
import { entityOptionsOf } from '#actors/entities/entity-type.js'
import { PartitionRoutes } from '#actors/entities/routing/partition-routes.js'
import { Senders } from '#actors/entities/routing/senders.js'
import { defineRunner } from '#actors/entities/runner.js'
import { storedEntitiesOf } from '#actors/entities/storage/stored-entities.js'
import { defineJournaledActor } from '#actors/journal/define-journaled-actor.js'
import type { JournaledOptions } from '#actors/journal/journaled-options.js'
import { TestSystem } from '#actors/testkit/test-system.js'
import { randomOf } from '../../../core/test/support/random.js'
import { Link, SimulatedEntityLog } from '../journal/simulation/simulated-kind-log.js'
import { settle } from '../journal/simulation/worlds.js'

/** An entity type on a simulated log and clock. Each runner can be started with a different definition. */
export function simulatedType(spansProcesses: boolean, given: Partial<EntitiesOptions> = {}, seed = 1) {
  const log = new SimulatedEntityLog(randomOf(seed), given.partitions ?? 1, spansProcesses)
  const system = new TestSystem({ settle, seed })
  const senders = new Senders(new PartitionRoutes(system.kernel(0), log.viewOf(new Link())), async () => {})
  const settings = checkEntitiesOptions({ topic: 'lists', ...given })
  /** Runs until nothing more can happen without advancing the clock. */
  const run = async (): Promise<void> => {
    for (let hasWork = true; hasWork;) {
      await system.run()
      for (hasWork = false; log.step();) hasWork = true
    }
  }
  const pass = async (ms: number): Promise<void> => {
    for (const untilMs = system.nowMs + ms; system.nowMs < untilMs; await system.advance(50)) await run()
    await run()
  }
  /** Returns the promise's value or error, waiting up to `withinMs` of simulated time. */
  const outcome = async (promise: Promise<unknown>, withinMs = 1_500): Promise<unknown> => {
    let result: unknown = 'no answer yet'
    let isOver = false
    const end = (value: unknown): void => {
      result = value
      isOver = true
    }
    promise.then(end, end)
    await run()
    for (let ms = 0; !isOver && ms < withinMs; ms += 50) await pass(50)
    return result
  }
  return {
    log,
    pass,
    outcome,
    stored: storedEntitiesOf(
      'lists',
      log.viewOf(new Link()).partitions,
      () => Promise.reject(new Error('only reads')),
      () => {},
    ),
    ask: (key: string, method: string, ...args: unknown[]) =>
      senders.get(key).request(method, args, undefined, { timeoutMs: Number.POSITIVE_INFINITY }),
    askWith: (options: { id?: string; timeoutMs?: number }, key: string, method: string, ...args: unknown[]) =>
      senders.get(key).request(method, args, options.id, options),
    async start(definition: Definition) {
      const options = entityOptionsOf(defineJournaledActor(definition))
      const runner = system.spawn(defineRunner<undefined>(() => ({ options, settings, log: log.viewOf(new Link()) })))
      const refusal = await outcome(runner.ask.open())
      return { refusal, stop: () => outcome(system.kernel(0).stop(runner)) }
    },
  }
}

/** A definition whose handlers take any arguments. */
// biome-ignore lint/suspicious/noExplicitAny: each test has its own states and events
export type Definition = JournaledOptions<Record<string, (...args: never[]) => unknown>, any, any, any>
