import { internStrings, OpenRequests, shown, WalrusError } from '@walrus-log/core'
import type { HeapLimits } from '../../runtime/heap-limits.js'
import { type Address, addressKey } from './address.js'
import { type AnyDefinition, Cell, PRE_RESTART, RemoteChild } from './cell.js'
import { control, KILL_ACTOR, SPAWN, SPAWN_FAILED, SPAWN_FOR, SPAWNED, SPAWNED_FOR } from './control.js'
import { isActorDefinition } from './define-actor.js'
import type { SpawnOptions } from './definition.js'
import { errorFrom, errorToSend, stoppedError, toError } from './errors.js'
import { type FilledOptions, fillOptions, OPTIONS_OF_DEFINITIONS, OPTIONS_OF_MODULES } from './options.js'
import type { KernelParts } from './parts.js'
import type { Ref } from './ref.js'

/** Creates actors, in this thread or through another thread's kernel. */
export class Spawner {
  readonly #kernel: KernelParts
  readonly #requests = new Map<number, { child: RemoteChild; settle: Settle }>()
  readonly #requestsToZero: OpenRequests<Ref>
  /** For each thread number, how many threads with that number have ended. */
  readonly #threadsEnded = new Map<number, number>()
  #request: number

  constructor(kernel: KernelParts) {
    this.#kernel = kernel
    this.#request = kernel.firstNumber()
    this.#requestsToZero = new OpenRequests(kernel.firstNumber())
  }

  /** Spawns synchronously in this thread. The actor is set up in its first turn. */
  spawnHere(parent: Cell, definition: AnyDefinition, options: SpawnOptions<unknown> | undefined): Cell {
    if (!isActorDefinition(definition)) {
      throw new WalrusError(
        'INVALID_ARGUMENT',
        `spawn: ${shown(definition)} is not an actor; pass the result of defineActor, or the URL of a module that exports it`,
        { field: 'definition' },
      )
    }
    const filled = options === undefined ? OPTIONS_OF_DEFINITIONS : fillOptions(options, OPTIONS_OF_DEFINITIONS)
    if (filled.placement === 'pinned') {
      throw new WalrusError(
        'INVALID_ARGUMENT',
        `a definition cannot be spawned in another thread; spawn its module's URL`,
        {
          field: 'placement',
        },
      )
    }
    if (filled.bulkhead !== undefined) {
      throw new WalrusError(
        'INVALID_ARGUMENT',
        `a definition cannot be spawned in a bulkhead; spawn its module's URL`,
        {
          field: 'bulkhead',
        },
      )
    }
    checkParent(parent)
    if (options?.name !== undefined) takeName(parent, options.name)
    return this.#make(parent, definition, options?.name, options?.args, filled)
  }

  /** Like `spawnHere`, for a parent that names its children by arbitrary string keys and has already validated the other arguments. */
  spawnKeyed(parent: Cell, definition: AnyDefinition, key: string, args: unknown, options: FilledOptions): Cell {
    checkParent(parent)
    return this.#make(parent, definition, key, args, options)
  }

  /** Spawns from a module's URL, in the thread that the options select. Resolves when the actor has started. */
  async spawn(parent: Cell, url: string, options: SpawnOptions<unknown>, resourceLimits?: HeapLimits): Promise<Ref> {
    const filled = fillOptions(options, OPTIONS_OF_MODULES)
    const { name } = options
    checkParent(parent)
    if (name !== undefined) takeName(parent, name)
    const isNear = filled.placement === 'shared' && !options.spread && staysNear(options, parent.options)
    const child = new RemoteChild(parent, name, url, options.args, filled)
    try {
      return await (isNear ? this.#spawnNear(child) : this.#spawnElsewhere(child, resourceLimits))
    } catch (error) {
      if (child.isUnwanted) throw stoppedError('spawn')
      throw error
    }
  }

  /** Spawns a top-level actor and registers its name, if it has one. Thread 0 only. */
  async spawnNamed(url: string, options: SpawnOptions<unknown>): Promise<Ref> {
    // Check the name first, or the new actor could use resources that belong to the name's owner, such as its journal.
    if (options.name !== undefined) this.#kernel.registry.checkFree(options.name)
    const ref = await this.spawn(this.#kernel.root, url, options)
    if (options.name === undefined) return ref
    try {
      await this.#kernel.registry.register(options.name, ref.address)
    } catch (error) {
      await this.#kernel.kill(ref)
      throw error
    }
    return ref
  }

  spawnByThreadZero(url: string, options: SpawnOptions<unknown>): Promise<Ref> {
    return this.#requestsToZero.ask((request) => this.#kernel.sendControl(0, control(SPAWN_FOR, request, url, options)))
  }

  onSpawnFor(from: number, request: number, url: string, options: SpawnOptions<unknown>): void {
    const kernel = this.#kernel
    this.spawnNamed(url, options).then(
      (ref) => kernel.sendControl(from, control(SPAWNED_FOR, request, ref.address, undefined)),
      (error) => kernel.sendControl(from, control(SPAWNED_FOR, request, undefined, errorToSend(toError(error)))),
    )
  }

  onSpawnedFor(request: number, address: Address | undefined, error: unknown): void {
    if (error != null) this.#requestsToZero.reject(request, errorFrom(error))
    else this.#requestsToZero.resolve(request, this.#kernel.refTo(address!))
  }

  /** Replaces the child's ended thread, and spawns the child there at its old address. */
  respawn(child: RemoteChild): void {
    if (child.isArriving) return
    child.isArriving = true
    child.restarts++
    const settle: Settle = (error, isEnded) => {
      child.isArriving = false
      if (!child.parent.isParentOf(child)) return
      if (error === undefined) {
        this.#kernel.watches.notifyRestarted(child)
        return
      }
      child.isLost = true
      const { supervisor } = this.#kernel
      if (child.isUnwanted || isEnded) supervisor.forget(child, { reason: 'killed' })
      else supervisor.onFailed(child.parent, child, error, false)
    }
    this.#kernel.services.replaceThread(child.thread!).then(
      () => {
        if (child.isUnwanted) settle(stoppedError('respawn'))
        else {
          child.isLost = false
          this.#send(child, settle)
        }
      },
      (error) => settle(toError(error)),
    )
  }

  /** Call this once for each child that is removed from its parent. */
  leaveBulkhead({ options, thread }: RemoteChild): void {
    if (options.bulkhead !== undefined && thread !== undefined) this.#kernel.services.releaseThread(thread, false)
  }

  onThreadEnded(thread: number): void {
    this.#threadsEnded.set(thread, this.#endedBefore(thread) + 1)
    for (const [request, { child, settle }] of [...this.#requests]) {
      if (child.thread !== thread) continue
      this.#requests.delete(request)
      this.#notArrived(child, settle, threadEnded(child.url))
    }
  }

  /** Handles another kernel's spawn request. For a respawn, `at` is the actor's address in the earlier thread. */
  onSpawn(from: number, request: number, parent: Address, url: string, spec: SpawnSpec, at: Address | undefined): void {
    const endedBefore = this.#endedBefore(from)
    const refuse = (error: unknown) => {
      this.#kernel.sendControl(from, control(SPAWN_FAILED, request, errorToSend(toError(error)), false))
      if (spec.options.placement !== 'pinned') return
      // Release the thread, since nothing else will. After a failed respawn, keep it for the parent's retry.
      const mayReturn = at !== undefined && this.#endedBefore(from) === endedBefore
      this.#kernel.leaveThread(mayReturn ? from : undefined)
    }
    this.#kernel.services
      .load(url)
      .then((loaded) => {
        if (this.#endedBefore(from) !== endedBefore) throw stoppedError('spawn')
        this.#makeFor(from, request, url, parent, checkLoaded(url, loaded), spec, at)
      })
      .catch(refuse)
  }

  onSpawned(from: number, request: number, slot: number, life: number): void {
    const pending = this.#requests.get(request)
    if (pending === undefined) return
    this.#requests.delete(request)
    const { child } = pending
    const kernel = this.#kernel
    const isRespawned = child.address !== undefined
    if (child.address === undefined) {
      const { mailboxBytes } = child.options
      child.address = { thread: from, slot, life, mailboxBytes, parentThread: kernel.thread }
      kernel.remoteChildren.set(addressKey(from, slot, life), child)
    }
    if (child.isUnwanted || !child.parent.isParentOf(child)) {
      kernel.sendControl(from, control(KILL_ACTOR, slot, life, undefined))
      // The child runs until the kill arrives. A respawned actor remains a child, and its end will be reported as usual.
      pending.settle(isRespawned ? undefined : stoppedError('spawn'))
      return
    }
    pending.settle(undefined)
  }

  onSpawnFailed(request: number, error: unknown, isEnded: boolean): void {
    const pending = this.#requests.get(request)
    if (pending === undefined) return
    this.#requests.delete(request)
    pending.settle(errorFrom(error), isEnded)
  }

  async #spawnNear(child: RemoteChild): Promise<Ref> {
    const { parent, url } = child
    const { restarts } = parent
    let definition: AnyDefinition
    try {
      definition = checkLoaded(url, await this.#kernel.services.load(url))
      if (parent.restarts !== restarts) throw stoppedError('spawn')
      checkParent(parent)
    } catch (error) {
      freeName(parent, child.name)
      throw error
    }
    const cell = this.#make(parent, definition, child.name, child.args, child.options)
    const ref = this.#kernel.refOf(cell)
    await new Promise<void>((resolve, reject) => {
      cell.started = (error) => (error === undefined ? resolve() : reject(spawnFailed(url, error)))
    })
    return ref
  }

  async #spawnElsewhere(child: RemoteChild, resourceLimits: HeapLimits | undefined): Promise<Ref> {
    const kernel = this.#kernel
    const { parent, url } = child
    const { placement, loop, bulkhead } = child.options
    parent.children ??= new Set()
    parent.children.add(child)
    child.isArriving = true
    try {
      child.thread = await kernel.services.place({ placement, loop, name: child.name ?? url, bulkhead, resourceLimits })
      if (child.isUnwanted) {
        if (placement === 'pinned') kernel.services.releaseThread(child.thread, false)
        throw stoppedError('spawn')
      }
      await new Promise<void>((resolve, reject) => {
        this.#send(child, (error) => {
          // A child whose spawn failed is about to be removed. Keep `isArriving` set until then, so that no stop is sent to it.
          child.isArriving = child.address === undefined
          if (error === undefined) resolve()
          else reject(error)
        })
      })
    } catch (error) {
      // An unwanted child that was spawned successfully remains a child until it ends.
      if (child.address === undefined && parent.children.delete(child)) {
        this.leaveBulkhead(child)
        freeName(parent, child.name)
        kernel.lifecycle.onChildEnded(parent)
      }
      throw error
    }
    return kernel.refTo(child.address!)
  }

  #send(child: RemoteChild, settle: Settle): void {
    const kernel = this.#kernel
    const { parent, url, args, options, name, restarts, thread, address } = child
    if (kernel.outbox.isGone(thread!)) {
      this.#notArrived(child, settle, threadEnded(url))
      return
    }
    const request = ++this.#request
    this.#requests.set(request, { child, settle })
    try {
      const spec: SpawnSpec = { name, args, options, restarts, path: kernel.pathOf(parent) }
      const message = control(SPAWN, request, kernel.addressOf(parent), url, spec, address)
      kernel.sendControl(thread!, message)
    } catch (error) {
      this.#requests.delete(request)
      this.#notArrived(child, settle, toError(error))
    }
  }

  /** After a failed first spawn, releases the pinned thread. After a failed respawn, keeps it in case the parent retries. */
  #notArrived({ address, options, thread }: RemoteChild, settle: Settle, error: Error): void {
    if (address === undefined && options.placement === 'pinned') {
      this.#kernel.services.releaseThread(thread!, false)
    }
    settle(error)
  }

  #makeFor(
    from: number,
    request: number,
    url: string,
    parent: Address,
    definition: AnyDefinition,
    spec: SpawnSpec,
    at: Address | undefined,
  ): void {
    const kernel = this.#kernel
    const { slot, life } = at ?? kernel.cells.allocate()
    const cell = new Cell(
      slot,
      life,
      definition,
      null,
      spec.name,
      spec.args,
      Object.freeze(internStrings(spec.options)),
    )
    cell.more.remoteParent = parent
    cell.more.parentPath = spec.path
    cell.more.isKnownToParent = at !== undefined
    cell.restarts = spec.restarts
    cell.started = (error, isEnded) => {
      if (error === undefined) {
        kernel.sendControl(from, control(SPAWNED, request, slot, life))
        cell.more.isKnownToParent = true
        kernel.watches.handOver(cell)
      } else kernel.sendControl(from, control(SPAWN_FAILED, request, errorToSend(spawnFailed(url, error)), isEnded))
    }
    if (at === undefined) {
      kernel.cells.put(cell)
      kernel.report('spawned', cell, {})
    } else kernel.cells.adopt(cell)
    kernel.schedule(cell)
  }

  #make(
    parent: Cell,
    definition: AnyDefinition,
    name: string | undefined,
    args: unknown,
    options: FilledOptions,
  ): Cell {
    const kernel = this.#kernel
    const { slot, life } = kernel.cells.allocate()
    const cell = new Cell(slot, life, definition, parent, name, args, options)
    kernel.cells.put(cell)
    parent.children ??= new Set()
    parent.children.add(cell)
    kernel.report('spawned', cell, {})
    kernel.scheduleNew(cell)
    return cell
  }

  #endedBefore(thread: number): number {
    return this.#threadsEnded.get(thread) ?? 0
  }
}

/** `isEnded` means that the actor did not start because it was asked to end. */
type Settle = (error: Error | undefined, isEnded?: boolean) => void

export interface SpawnSpec {
  readonly name: string | undefined
  readonly args: unknown
  readonly options: FilledOptions
  readonly restarts: number
  readonly path: string
}

/** Whether a shared actor stays in the thread of its parent. */
function staysNear({ loop, bulkhead }: SpawnOptions<unknown>, parent: FilledOptions): boolean {
  if (parent.placement !== 'shared') return false
  return (loop ?? parent.loop) === parent.loop && (bulkhead ?? parent.bulkhead) === parent.bulkhead
}

function checkParent(parent: Cell): void {
  if (parent.state >= PRE_RESTART) throw stoppedError('spawn')
}

function takeName(parent: Cell, name: string): void {
  const { more } = parent
  more.names ??= new Set()
  if (more.names.has(name)) {
    throw new WalrusError(
      'INVALID_ARGUMENT',
      `a child named '${name}' already exists; choose another name, or stop it first`,
      {
        field: 'name',
      },
    )
  }
  more.names.add(name)
}

function freeName(parent: Cell, name: string | undefined): void {
  if (name !== undefined) parent.extras?.names?.delete(name)
}

function checkLoaded(url: string, loaded: unknown): AnyDefinition {
  if (isActorDefinition(loaded)) return loaded
  throw new WalrusError('SPAWN_FAILED', `${url} has no default export created by defineActor; export one`, {
    file: url,
  })
}

function threadEnded(url: string): WalrusError {
  return spawnFailed(url, new Error('the thread has ended'))
}

function spawnFailed(url: string, cause: Error): WalrusError {
  return new WalrusError('SPAWN_FAILED', `${url} did not start; see the cause`, { cause, file: url })
}
