import { checkEntitiesOptions, type EntitiesOptions } from '#actors/entities/entities-options.js'
import { entityOptionsOf } from '#actors/entities/entity-type.js'
import { PartitionRoutes } from '#actors/entities/routing/partition-routes.js'
import { Senders } from '#actors/entities/routing/senders.js'
import { defineRunner } from '#actors/entities/runner.js'
import { defineJournaledActor } from '#actors/journal/define-journaled-actor.js'
import { TestSystem } from '#actors/testkit/test-system.js'
import { randomOf } from '../../../core/test/support/random.js'
import { Link, SimulatedEntityLog } from '../journal/simulation/simulated-kind-log.js'
import { settle } from '../journal/simulation/worlds.js'

type Handlers = Record<string, (...args: never[]) => unknown>

/** Sets up entities that each store a list of values, on a simulated log and clock. */
export function setUp(spansProcesses: boolean, given: Partial<EntitiesOptions> = {}) {
  const log = new SimulatedEntityLog(randomOf(1), given.partitions ?? 1, spansProcesses)
  const system = new TestSystem({ settle })
  const senderLink = new Link()
  const senders = new Senders(new PartitionRoutes(system.kernel(0), log.viewOf(senderLink)), async () => {})
  const ask = (key: string, method: string, ...args: unknown[]) => senders.get(key).request(method, args, undefined, {})
  const tell = (key: string, method: string, ...args: unknown[]) => senders.get(key).post(method, args, true)
  let go!: () => void
  const gate = new Promise<void>((resolve) => {
    go = resolve
  })
  const definition = defineJournaledActor<Handlers, unknown[], unknown>({
    initial: [],
    apply: (list, value) => [...list, value],
    commands: (_context, { state, persist }) => ({
      add: (value: unknown) => persist(value),
      all: () => state(),
      text: (length: number) => 'x'.repeat(length),
      ignore: () => null,
      refuse() {
        throw new RangeError('a bad argument')
      },
      wait: () => gate,
      relay: (key: string, ...rest: [string, ...unknown[]]) => ask(key, ...rest),
      async payLater(key: string) {
        await gate
        await ask(key, 'add', 'received')
        return persist('paid', () => 'paid')
      },
    }),
  })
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
  const start = async (link = new Link()) => {
    const runner = system.spawn(
      defineRunner<undefined>(() => ({ options: entityOptionsOf(definition), settings, log: log.viewOf(link) })),
    )
    runner.tell.open()
    await run()
    return runner
  }
  const answer = async (asked: Promise<unknown>): Promise<unknown> => {
    const outcome = asked.catch((error) => error)
    await run()
    return Promise.race([outcome, settle().then(() => 'no answer yet')])
  }
  return { log, system, senders, senderLink, ask, tell, go, run, pass, start, answer }
}
