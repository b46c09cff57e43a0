import assert from 'node:assert/strict'
import type { EntityType } from '#actors/entities/entity-type.js'
import { below, type Random } from '../../../../core/test/support/random.js'
import { entities, type World } from './worlds.js'

type Options = EntityType['options']

const NEWEST = 3

/** Each version stores tags and lists in its own format. */
const wrap = (version: number, value: unknown): unknown => (version === 1 ? value : { [`v${version}`]: value })
const isWrapped = (stored: unknown): stored is object => typeof stored === 'object' && !Array.isArray(stored)
const contentOf = (stored: unknown): unknown => (isWrapped(stored) ? Object.values(stored)[0] : stored)

/**
 * The simulated world for entities, with runners of three versions that start in any order. In half of the worlds, entities are
 * non-reentrant. Message ids expire by age only. In addition to the story's checks, no version may see another version's format, no caller
 * may notice the rollout, and non-reentrant commands must never overlap.
 */
export function rollout(random: Random, spansProcesses: boolean): World {
  const reentrant = random() < 0.5
  const broken: unknown[] = []
  let isHealed = false
  let started = 0

  const unwrap = (version: number, stored: unknown): unknown => {
    const form = isWrapped(stored) ? Object.keys(stored)[0] : 'v1'
    if (form !== `v${version}`) broken.push(new Error(`a value in format ${form} was read as v${version}`))
    return contentOf(stored)
  }

  function versioned(plain: Options, version: number): Options {
    const migrate = (stored: unknown, from: number): unknown => wrap(version, unwrap(from, stored))
    return {
      ...plain,
      version,
      reentrant,
      migrate: { state: migrate, event: migrate },
      apply: (tags, event) => plain.apply(tags, unwrap(version, event)),
      snapshot: (tags) => wrap(version, plain.snapshot!(tags)),
      restore: (stored) => plain.restore!(unwrap(version, stored)),
      commands(context, journal) {
        const persist = (tags: unknown, then: never) =>
          journal.persist(
            [tags].flat().map((tag) => wrap(version, tag)),
            then,
          )
        const handlers = plain.commands(context, { ...journal, persist: persist as never })
        return reentrant ? handlers : refusingOverlap(handlers)
      },
    }
  }

  function refusingOverlap<Handlers extends object>(handlers: Handlers): Handlers {
    let isBusy = false
    const guarded = Object.entries(handlers).map(([name, handler]) => [
      name,
      (tag: string): unknown => {
        if (isBusy) broken.push(new Error(`${name} ${tag} began while another command was awaiting`))
        const result = handler(tag)
        if (!name.startsWith('addLater') && name !== 'addAndWait') return result
        isBusy = true
        return result.finally(() => {
          isBusy = false
        })
      },
    ])
    return Object.fromEntries(guarded)
  }

  const world = entities(random, spansProcesses, {
    reentrant,
    settings: { idsMax: 1, idsMs: 86_400_000 },
    optionsOf: (plain) => versioned(plain, isHealed ? NEWEST : 1 + below(random, Math.min(NEWEST, ++started))),
    heal() {
      isHealed = true
    },
    tagOf: contentOf,
  })
  return {
    ...world,
    start(seed) {
      const process = world.start(seed)
      const ask: typeof process.ask = (...message) =>
        process.ask(...message).catch((error) => {
          if (error.cause?.code === 'FORMAT_VERSION') broken.push(error.cause)
          throw error
        })
      return { ...process, ask }
    },
    events(key) {
      assert.deepEqual(broken, [])
      return world.events(key)
    },
  }
}
