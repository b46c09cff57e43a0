import { describe, expect, it } from 'vitest'
import { defineActor } from '#actors/system/kernel/define-actor.js'
import type { ActorDefinition } from '#actors/system/kernel/definition.js'
import type { Kernel } from '#actors/system/kernel/kernel.js'
import type { ActorRef } from '#actors/system/kernel/ref.js'
import { seededRandom } from '#actors/testkit/random.js'
import { TestSystem } from '#actors/testkit/test-system.js'
import { SEED } from '../support/seeded.js'
import { type Spec, SupervisionModel, WINDOW_MS } from './supervision-model.js'

type Pick = <Value>(...values: Value[]) => Value

interface Member {
  fail(isLate: boolean): void
}

const picker =
  (random: () => number): Pick =>
  (...values) =>
    values[Math.floor(random() * values.length)]

function randomSpecs(pick: Pick, depth: number, count: number): Spec[] {
  return Array.from({ length: count }, (_, index) => ({
    name: `n${index}`,
    onFailure: pick('restart', 'restart', 'resume', 'stop', 'escalate'),
    restartsMax: pick(0, 1, 2, 8),
    strategy: pick('one-for-one', 'all-for-one', 'rest-for-one'),
    children: depth === 0 ? [] : randomSpecs(pick, depth - 1, pick(0, 1, 2, 3)),
  }))
}

/** A tree of real actors built from the specs, in one thread or spread over several. */
class Tree {
  readonly setUps = new Map<string, number>()
  readonly refs = new Map<string, ActorRef<Member>>()
  readonly system: TestSystem
  readonly #definitions = new Map<Spec['strategy'], ActorDefinition<Member, Spec>>()
  readonly #urls = new Map<Spec['strategy'], string>()
  readonly #isSpread: boolean

  constructor(specs: readonly Spec[], isSpread: boolean, seed: number) {
    this.#isSpread = isSpread
    this.system = new TestSystem({ threads: isSpread ? 4 : 1, seed })
    for (const strategy of ['one-for-one', 'all-for-one', 'rest-for-one'] as const) {
      const definition = this.#define(strategy)
      this.#definitions.set(strategy, definition)
      this.#urls.set(strategy, this.system.define(definition))
    }
    for (const spec of specs) {
      if (isSpread) {
        void this.system.kernel(0).spawn(this.#urls.get(spec.strategy)!, this.#options(spec) as never)
      } else this.system.spawn(this.#definitions.get(spec.strategy)!, this.#options(spec))
    }
  }

  /** The paths of the live actors in all threads. */
  living(kernels: Kernel[]): string[] {
    return kernels.flatMap((kernel) => kernel.snapshot().actors.map((actor) => actor.path)).sort()
  }

  #options(spec: Spec) {
    const { onFailure, restartsMax } = spec
    const supervision = { onFailure, restartsMax, windowMs: WINDOW_MS, pauseMs: 10, pauseMsMax: 100 }
    return { name: spec.name, args: spec, supervision, placement: 'shared', spread: this.#isSpread } as const
  }

  #define(strategy: Spec['strategy']): ActorDefinition<Member, Spec> {
    return defineActor<Member, Spec>(
      ({ args, path, self, spawn }) => {
        this.setUps.set(path, (this.setUps.get(path) ?? 0) + 1)
        this.refs.set(path, self)
        if (!this.#isSpread) {
          for (const spec of args.children) void spawn(this.#definitions.get(spec.strategy)!, this.#options(spec))
        }
        return {
          fail(isLate) {
            if (!isLate) throw new Error(`${path} fails`)
            return Promise.reject(new Error(`${path} fails late`)) as never
          },
          onStart: async () => {
            if (!this.#isSpread) return
            for (const spec of args.children) await spawn(this.#urls.get(spec.strategy)!, this.#options(spec) as never)
          },
        }
      },
      { children: strategy },
    )
  }
}

const THREADS = [0, 1, 2, 3]

describe.each([
  { isSpread: false, where: 'in one thread', runs: 150 },
  { isSpread: true, where: 'across threads', runs: 60 },
])('trees of actors $where', ({ isSpread, runs }) => {
  it('match the supervision model after random failures', async () => {
    for (let run = 0; run < runs; run++) {
      const seed = SEED + run
      const pick = picker(seededRandom(seed))
      const specs = randomSpecs(pick, 3, 2)
      const model = new SupervisionModel(specs)
      const tree = new Tree(specs, isSpread, seed)
      const { system } = tree
      const kernels = isSpread ? THREADS.map((thread) => system.kernel(thread)) : [system.kernel()]
      await system.advance(1)
      const story: string[] = []
      for (let failures = 0; failures < 12 && model.living.length > 0; failures++) {
        const path = pick(...model.living)
        story.push(`${path} at ${system.nowMs}`)
        model.fail(path, system.nowMs)
        tree.refs.get(path)!.tell.fail(pick(true, false))
        await system.advance(pick(200, 3_000))
        const what = `seed ${seed}: WALRUS_TEST_SEED=${seed}; ${JSON.stringify(specs)}; failed: ${story.join(', ')}`
        expect(tree.living(kernels), what).toEqual(model.living)
        expect(Object.fromEntries(tree.setUps), what).toEqual(Object.fromEntries(model.setUps))
      }
      for (const kernel of kernels) await system.until(kernel.stopAll())
      expect(tree.living(kernels)).toEqual([])
    }
  })
})

describe('trees of actors whose threads die', () => {
  it('converge to a state with no orphaned children and no missing children', async () => {
    for (let run = 0; run < 60; run++) {
      const seed = SEED + run
      const pick = picker(seededRandom(seed))
      const tree = new Tree(randomSpecs(pick, 3, 3), true, seed)
      const { system } = tree
      const ends: Promise<unknown>[] = []
      for (let deaths = 0; deaths < 8; deaths++) {
        await system.advance(pick(0, 0, 1, 20, 3_000))
        for (let steps = pick(0, 3, 10, 40); steps > 0; steps--) system.step()
        const thread = pick(1, 2, 3)
        system.killThread(thread)
        if (pick(true, false)) await system.advance(pick(0, 10, 500))
        const paths = [...tree.refs.keys()]
        if (paths.length === 0) continue
        tree.refs.get(pick(...paths))!.tell.fail(false)
        const { address } = tree.refs.get(pick(...paths))!
        const by = system.kernel(0)
        const end = pick('watch', 'stop', 'kill') as 'watch' | 'stop' | 'kill'
        ends.push(by[end](by.refTo(address)))
      }
      await system.advance(20_000)
      const kernels = THREADS.flatMap((thread) => {
        try {
          return [system.kernel(thread)]
        } catch {
          return []
        }
      })
      const what = `WALRUS_TEST_SEED=${seed}`
      for (const kernel of kernels) {
        for (const child of kernel.remoteChildren.values()) {
          const there = kernels.find((other) => other.thread === child.thread)
          const { slot, life } = child.address!
          expect(there?.cells.find(slot, life), `${what}: the child exists`).toBeDefined()
        }
        for (const cell of kernel.cells) {
          const parent = cell.extras?.remoteParent
          if (parent === undefined) continue
          const above = kernels.find((other) => other.thread === parent.thread)
          expect(above?.cells.find(parent.slot, parent.life), `${what}: the parent exists`).toBeDefined()
        }
      }
      await system.until(system.kernel(0).stopAll())
      await system.advance(1)
      for (const kernel of kernels.slice(1)) expect(kernel.cells.count, what).toBe(1)
      // This call would never return if a watch, stop or kill request were left unanswered.
      await system.until(Promise.all(ends))
    }
  })
})
