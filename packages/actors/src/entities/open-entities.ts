import { existsSync, statSync } from 'node:fs'
import { isError, isUrlObject, unlessAborted, type WalrusError } from '@walrus-log/core'
import { signalAmong } from '../log/common/call-options.js'
import { entryUrl } from '../runtime/entries.js'
import { canLoadHere, loadModule } from '../runtime/threads/module-loader.js'
import { emitWarning } from '../runtime/threads/thread-warnings.js'
import { sourceOf } from '../runtime/threads/typescript-tools.js'
import type { ContextParts } from '../system/kernel/context-types.js'
import type { Kernel } from '../system/kernel/kernel.js'
import type { ActorRef } from '../system/kernel/ref.js'
import { checkEntitiesOptions, type EntitiesOptions } from './entities-options.js'
import { type EntityType, entityOptionsOf, WARNING_CODE } from './entity-type.js'
import { PartitionRoutes } from './routing/partition-routes.js'
import { Senders } from './routing/senders.js'
import { defineRunner, type RunnerProtocol } from './runner.js'
import type { EntityLog } from './storage/entity-log.js'
import { openEntityLog } from './storage/entity-topics.js'
import { changeEntity } from './storage/stored-changes.js'
import type { EntityChange } from './storage/stored-entities.js'

type Walrus = ContextParts['walrus']
type RunnerRef = ActorRef<RunnerProtocol>

const RUNNER = entryUrl('entity-runner')

/** Runners restart indefinitely, because one key that crashes the thread must not stop all other keys. */
const supervision = { restartsMax: Number.POSITIVE_INFINITY, pauseMsMax: 1_000 }

/** The entity types that one thread sends to, through one `Walrus`. */
export class EntityTypes {
  readonly #walrus: Walrus
  readonly #kernel: Kernel
  /** Keyed by topic name and creation time. All calls share these routes, so that a thread's messages stay in order. */
  readonly #routes = new Map<string, PartitionRoutes>()
  /** Runners in this thread, whose entities may send through these routes. */
  readonly #ownRunners = new Set<RunnerRef>()
  /** By topic: the code version that this thread last started, or last warned about. */
  readonly #versions = new Map<string, Version>()

  constructor(walrus: Walrus, kernel: Kernel) {
    this.#walrus = walrus
    this.#kernel = kernel
  }

  /** See `Walrus.entities`. Runners are named, so a process starts each runner only once, no matter how often this is called. */
  async open(definition: unknown, given: EntitiesOptions): Promise<Senders> {
    const walrus = this.#walrus
    const settings = checkEntitiesOptions(given)
    const signal = signalAmong(given)
    const options = typeof definition === 'string' || isUrlObject(definition) ? undefined : entityOptionsOf(definition)
    // Reject a module that does not define entities before any topic is created.
    if (options === undefined && settings.threads > 0 && (await canLoadHere(String(definition))))
      entityOptionsOf(await loadModule(String(definition)))
    const log = await unlessAborted(signal, openEntityLog(walrus, settings))
    const known = this.#routesTo(log)
    const started: RunnerRef[] = []
    const stop = (): Promise<unknown> =>
      Promise.all(started.map((runner) => walrus.stop(runner).finally(() => this.#ownRunners.delete(runner))))
    const start = async (index: number): Promise<RunnerRef | undefined> => {
      const name = `entities:${log.name}:${options === undefined ? `runner ${index}` : `thread ${this.#kernel.thread}`}`
      try {
        const runner = await (options === undefined
          ? walrus.spawn(RUNNER, {
              name,
              placement: 'shared',
              supervision,
              args: { url: String(definition), settings },
            })
          : walrus.spawn(
              defineRunner<undefined>(() => ({ options, settings, log })),
              { name, supervision },
            ))
        started.push(runner as RunnerRef)
        if (options !== undefined) this.#ownRunners.add(runner as RunnerRef)
        return runner as RunnerRef
      } catch (error) {
        const { code, field, cause } = error as Partial<WalrusError>
        if (field === 'name') return undefined
        // Runners are internal, so report the error of the user's module.
        throw code === 'SPAWN_FAILED' && isError(cause) ? cause : error
      }
    }
    const threads = Math.min(settings.threads, options === undefined ? log.partitions.length : 1)
    const starts = await Promise.allSettled(Array.from({ length: threads }, (_, index) => start(index)))
    try {
      for (const result of starts) if (result.status === 'rejected') throw result.reason
      // Open twice, because a partition that a runner releases during the first pass is reassigned only after that pass.
      await unlessAborted(signal, openAll(started))
      if (started.length > 1) await unlessAborted(signal, openAll(started))
    } catch (error) {
      await stop().catch(() => {})
      throw error
    }
    if (threads > 0) this.#noteVersion(log.name, versionOf(definition, options), started.length > 0)
    return new Senders(known, stop)
  }

  /** Used by `StoredEntities`. Starts no runner. */
  async change(topic: string, change: EntityChange): Promise<boolean> {
    const log = await unlessAborted(change.signal, openEntityLog(this.#walrus, checkEntitiesOptions({ topic })))
    return changeEntity(this.#walrus, new Senders(this.#routesTo(log), async () => {}), change)
  }

  #routesTo(log: EntityLog): PartitionRoutes {
    return this.#routes.getOrInsertComputed(log.id, () => new PartitionRoutes(this.#kernel, log))
  }

  /** Warns if a development server has reloaded an edited module: existing runners and threads keep the old code. */
  #noteVersion(topic: string, version: Version, hasStarted: boolean): void {
    const known = this.#versions.get(topic)
    this.#versions.set(topic, version)
    if (known === undefined) return
    const isStale = known.code === version.code ? known.editedMs !== version.editedMs : !hasStarted
    if (!isStale) return
    const words = `the entities of '${topic}' keep their earlier definition; to load this one, close the log and open it again`
    emitWarning({ words, code: WARNING_CODE })
  }

  /** Refuses new messages except those from entities. Waits for this thread's answers, and then for its entities' running handlers. */
  async drain(withinMs: number): Promise<void> {
    for (const routes of this.#routes.values()) routes.beginClosing()
    await Promise.all([...this.#routes.values()].map((routes) => routes.drain(withinMs)))
    await Promise.allSettled([...this.#ownRunners].map(({ ask }) => ask.with({ timeoutMs: withinMs }).drain()))
  }

  async close(): Promise<void> {
    await Promise.all([...this.#routes.values()].map((routes) => routes.close()))
  }
}

async function openAll(runners: readonly RunnerRef[]): Promise<void> {
  const errors = await Promise.all(runners.map(({ ask }) => ask.with({ timeoutMs: Number.POSITIVE_INFINITY }).open()))
  for (const error of errors) if (error !== undefined) throw error
}

/** Identifies the code: a definition's commands, or its module's URL and modification time. */
interface Version {
  code: unknown
  editedMs?: number | undefined
}

function versionOf(definition: unknown, options: EntityType['options'] | undefined): Version {
  if (options !== undefined) return { code: options.commands }
  const url = String(definition)
  const file = url.startsWith('file:') ? new URL(sourceOf(url, existsSync) ?? url) : undefined
  return { code: url, editedMs: file && statSync(file, { throwIfNoEntry: false })?.mtimeMs }
}
