import { FEATURES_OF_0_4, missingFeatures, type RecordedFeature, systemErrorCode } from '@walrus-log/core'
import { Metadata } from '#cluster/controller/metadata.js'
import { type NodeEntry, nodeKey } from '#cluster/metadata/catalog.js'
import { useFeature } from '#cluster/node/features.js'
import { readIdentity } from '#cluster/node/membership/identity.js'
import { NodeMembership } from '#cluster/node/membership/membership.js'
import { OUTAGES, oneOf, type Scene, start } from './events.js'
import type { World, WorldNode } from './world.js'
import { type Load, WorldStory } from './world-story.js'

const NEWER_FEATURES: RecordedFeature[] = ['transactions', 'jobs', 'paused-groups']

/**
 * Runs `body`, in which the nodes in `older` greet and register as 0.4.0 does. Unlike that release, they start whatever their `node.json`
 * says, as a node does that was down when a feature was first used.
 */
export async function withOlderBuilds(body: (older: Set<number>) => Promise<void>): Promise<void> {
  const older = new Set<number>()
  const { hello } = NodeMembership.prototype
  const { change } = Metadata.prototype
  NodeMembership.prototype.hello = function () {
    const own = hello.call(this)
    const { features: _features, canPrune: _canPrune, ...rest } = own
    return older.has(own.node) ? rest : own
  }
  Metadata.prototype.change = function (wanted, signal) {
    const set = wanted.set.map(([key, value]): [string, unknown] => {
      if (value === null || ![...older].some((id) => key === nodeKey(id))) return [key, value]
      const entry = { ...(value as NodeEntry) }
      for (const field of ['features', 'canTransact', 'canScheduleJobs', 'canPauseGroups', 'canPruneSinceMs'] as const)
        delete entry[field]
      return [key, entry]
    })
    return change.call(this, { ...wanted, set }, signal)
  }
  try {
    await body(older)
  } finally {
    Object.assign(NodeMembership.prototype, { hello })
    Object.assign(Metadata.prototype, { change })
  }
}

/** Whether the node's directory records a feature that 0.4.0 lacks. */
function hasNotedNewer({ id, disk }: WorldNode): boolean {
  const { features = [] } = disk.calmly(() => readIdentity(disk, `/data/node-${id}`))!
  return missingFeatures(features, FEATURES_OF_0_4).length > 0
}

/**
 * A cluster with text-protocol clients that begins to use features, while its nodes fail and return with an older build. Besides the usual
 * checks, such a node must not get to serve once all the others have noted a feature that it lacks, and no feature may be forgotten.
 */
export class OlderBuildStory {
  readonly world: World
  readonly counts: Map<string, number>
  readonly #story: WorldStory

  constructor(seed: number, trace?: (line: string) => void) {
    this.#story = new WorldStory(seed, trace)
    this.#story.sizes = [3, 3, 3, 4, 5]
    this.world = this.#story.world
    this.counts = this.#story.counts
  }

  run(): Promise<void> {
    return withOlderBuilds((older) => {
      this.#story.events = [...OUTAGES, ['returns with an older build', 20, (scene) => this.#rollBack(scene, older)]]
      return this.#story.run(() => this.#load(older))
    })
  }

  /** Rolls back one node at a time. A majority of older builds is kept out only by their directories. */
  #rollBack({ world, node }: Scene, older: Set<number>): (() => void) | undefined {
    if (older.size > 0) return undefined
    const restart = (): void => {
      world.kill(node, false)
      start(world, node)
    }
    older.add(node.id)
    restart()
    if (world.nodes.every((other) => other === node || hasNotedNewer(other))) {
      this.counts.set('(older builds refused)', (this.counts.get('(older builds refused)') ?? 0) + 1)
      const failure = new Error(`node ${node.id} serves, although it lacks a feature in use`)
      world.when(
        node.program!,
        () => node.node !== undefined,
        () => world.fail(failure),
      )
    }
    return () => {
      older.delete(node.id)
      restart()
    }
  }

  #load(older: ReadonlySet<number>): Load {
    const { world } = this
    const used = new Set<string>()
    const wake = (): void => {
      const nodes = world.serving.filter(({ id }) => !older.has(id))
      if (nodes.length === 0) return
      const [{ id, node, program }, feature] = [oneOf(world.random, nodes), oneOf(world.random, NEWER_FEATURES)]
      const onError = (error: Error): void => {
        world.say(`  node ${id} cannot use ${feature}: ${error.message}`)
        if (!/^(UNKNOWN_MESSAGE|NOT_CONNECTED|CLOSED)$/.test(systemErrorCode(error))) world.fail(error)
      }
      program!.machine.soon(() => void useFeature(node!.parts, feature).then(() => used.add(feature), onError))
    }
    if (world.random() < 0.7) wake()
    return {
      wake,
      end: async () => {},
      async check() {
        for (const { id, node } of world.serving) {
          const forgotten = missingFeatures(used, [...node!.parts.catalog.features])
          if (forgotten.length > 0) throw new Error(`node ${id} does not know that ${forgotten} are in use`)
        }
      },
    }
  }
}
