import { loadPart } from '../runtime/load-part.js'
import { ActorSystem } from '../system/actor-system.js'
import type { Kernel } from '../system/kernel/kernel.js'
import type { ActorSystemHandle } from '../system/system-handle.js'
import type { SystemHost } from '../system/system-host.js'
import type { CloseOptions } from '../system/system-options.js'
import { type ListedSubscription, SystemPart } from '../system/system-part.js'
import { type AttachLog, LazyWalrus } from './lazy-walrus.js'
import type { WalrusHandle } from './walrus-handle.js'

/** One thread's view of a log's actor system. A thread other than the opener's joins the system on first use. */
export class LogActors {
  readonly handle: ActorSystemHandle
  readonly #host: SystemHost | undefined
  #system: Promise<ActorSystem> | undefined
  readonly #attach: AttachLog
  #log: WalrusHandle | undefined

  private constructor(handle: ActorSystemHandle, host: SystemHost | undefined, attach: AttachLog) {
    this.handle = handle
    this.#attach = attach
    this.#host = host
    if (host !== undefined) this.#system = Promise.resolve(ActorSystem.of(host))
  }

  /** Creates the view for the thread that opened the log. That thread owns `host`. */
  static of(host: SystemHost, attach: AttachLog): LogActors {
    return new LogActors(host.handle, host, attach)
  }

  /** Creates the view for an attached thread. */
  static member(log: WalrusHandle, attach: AttachLog): LogActors {
    const actors = new LogActors(log.actors, undefined, attach)
    actors.#log = log
    return actors
  }

  /** Sets the log that actors get as `context.walrus`. Call before the first actor starts. */
  begin(log: WalrusHandle): void {
    this.#host!.setLog(log, new LazyWalrus(log, this.#attach))
  }

  system(): Promise<ActorSystem> {
    this.#system ??= this.#join()
    return this.#system
  }

  /** This thread's kernel. The thread must have joined the system. */
  get kernel(): Kernel {
    return SystemPart.of(this.handle.system)!.kernel
  }

  /** Includes one of this thread's subscriptions in snapshots, if the thread has joined the system. */
  show(subscription: ListedSubscription): void {
    SystemPart.of(this.handle.system)?.show(subscription)
  }

  /** Rejects with `STOP_TIMEOUT` if actors do not stop in time. */
  async close(options: CloseOptions | undefined): Promise<void> {
    const system = await this.#system?.catch(() => undefined)
    await system?.close(options)
  }

  async #join(): Promise<ActorSystem> {
    try {
      const { setMembersWalrus } = await loadPart(() => import('../system/system-member.js'))
      const system = await ActorSystem.attach(this.handle)
      setMembersWalrus(this.handle.system, new LazyWalrus(this.#log!, this.#attach))
      return system
    } catch (error) {
      this.#system = undefined
      throw error
    }
  }
}
