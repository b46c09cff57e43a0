import { KNOWN_FEATURES, missingFeatures, type RecordedFeature, systemErrorCode } from '@walrus-log/core'
import { Metadata } from '#cluster/controller/metadata.js'
import { type NodeEntry, nodeKey } from '#cluster/metadata/catalog.js'
import { useFeature } from '#cluster/node/features.js'
import { readIdentity } from '#cluster/node/membership/identity.js'
import { NodeMembership } from '#cluster/node/membership/membership.js'
import { OUTAGES, oneOf, type Scene, start } from './events.js'
import type { World, WorldNode } from './world.js'
import { type Load, WorldStory } from './world-story.js'

/** The last release has all features of this build, so these stand for the next ones to be added. */
const NEWER_FEATURES: RecordedFeature[] = ['transactions', 'jobs', 'paused-groups']
const OLDER_FEATURES = missingFeatures(KNOWN_FEATURES, NEWER_FEATURES)

/**
 * Runs `body`, in which the nodes in `older` greet and register with only these `features`. Unlike a real release, they start whatever their
 * `node.json` says, as a node does that was down when a feature was first used.
 */
export async function withOlderBuilds(
  body: (older: Set<number>) => Promise<void>,
  features: readonly string[] = OLDER_FEATURES,
): Promise<void> {
  const older = new Set<number>()
  const { hello } = NodeMembership.prototype
  const { change } = Metadata.prototype
  NodeMembership.prototype.hello = function () {
    const own = hello.call(this)
    return older.has(own.node) ? { ...own, features } : own
  }
  Metadata.prototype.change = function (wanted, signal) {
    const set = wanted.set.map(([key, value]): [string, unknown] => {
      if (value === null || ![...older].some((id) => key === nodeKey(id))) return [key, value]
      return [key, { ...(value as NodeEntry), features }]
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

/** Whether the node's directory records a feature that the older build lacks. */
function hasNotedNewer({ id, disk }: WorldNode): boolean {
  const { features = [] } = disk.calmly(() => readIdentity(disk, `/data/node-${id}`))!
  return missingFeatures(features, OLDER_FEATURES).length > 0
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
