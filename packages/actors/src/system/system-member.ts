import type { MessagePort } from 'node:worker_threads'
import { withinDeadline } from '../runtime/deadline.js'
import { loadPart } from '../runtime/load-part.js'
import { offerPort } from '../runtime/threads/offered-ports.js'
import { makePart } from './part-wiring.js'
import type { ActorSystemSnapshot } from './snapshot.js'
import { type ActorSystemHandle, systemMemory, type ThreadsLog } from './system-handle.js'
import type { CloseOptions } from './system-options.js'
import { SystemPart, stopTimeout, systemClosed } from './system-part.js'
import { attachThread } from './threads/actor-thread.js'

/** A thread that attached itself, once for all its users. */
interface Attachment {
  part: SystemPart
  port: MessagePort
  detach(hasStopped: boolean): void
  users: number
}

const attachments = new Map<number, Promise<Attachment>>()

/** What actors of a thread that attached itself get as `context.walrus`, by system. */
const walruses = new Map<number, ThreadsLog>()

/** The thread has attached itself to the log that the system stands beside. */
export function setMembersWalrus(system: number, walrus: ThreadsLog): void {
  if (attachments.has(system) && !walruses.has(system)) walruses.set(system, walrus)
}

/** A thread's membership in a system that another thread has started. */
export class SystemMember {
  readonly handle: ActorSystemHandle
  readonly part: SystemPart
  /** Undefined: the thread is one of the system's own, and lives as long as its actors need it. */
  readonly #attachment: Attachment | undefined
  #closing: Promise<void> | undefined

  private constructor(handle: ActorSystemHandle, part: SystemPart, attachment: Attachment | undefined) {
    this.handle = handle
    this.part = part
    this.#attachment = attachment
    if (attachment !== undefined) attachment.users++
  }

  /** For a user's thread that takes part from now on, or does already, or is one of the system's own. */
  static async join(handle: ActorSystemHandle): Promise<SystemMember> {
    const attaching = attachments.get(handle.system)
    if (attaching === undefined) {
      const part = SystemPart.of(handle.system)
      if (part !== undefined) return new SystemMember(handle, part, undefined)
    }
    const attachment = await (attaching ?? attach(handle))
    if (attachment.part.isClosed) throw systemClosed()
    return new SystemMember(handle, attachment.part, attachment)
  }

  get isClosing(): boolean {
    return this.#closing !== undefined
  }

  inspect(): Promise<ActorSystemSnapshot> {
    return this.part.transport.calls.ask(0, 'inspect')
  }

  /** The last one of a thread that attached itself stops the thread's actors. */
  async close(options: CloseOptions): Promise<void> {
    // Loads what checks options, which threads of actors do without.
    const { deadlineOf } = await loadPart(() => import('./close-deadline.js'))
    const deadlineMs = deadlineOf(options)
    this.#closing ??= this.#close(deadlineMs)
    await this.#closing
  }

  async #close(deadlineMs: number): Promise<void> {
    const attachment = this.#attachment
    if (attachment === undefined || --attachment.users > 0 || this.part.isClosed) return
    attachments.delete(this.handle.system)
    const { kernel } = this.part
    const stopped = this.part.held(kernel.stopAll()).catch(() => {})
    const hasStopped = await withinDeadline(stopped, deadlineMs)
    // The opener has closed the system meanwhile: this thread has left it, and its actors get no more turns.
    if (this.part.isClosed) return
    const late = hasStopped ? [] : kernel.livingPaths()
    try {
      // Rejects where the log has refused what the thread's actors had sent.
      if (hasStopped) await walruses.get(this.handle.system)?.end()
    } finally {
      leave(this.handle.system, attachment, hasStopped)
    }
    if (!hasStopped) throw stopTimeout(late, deadlineMs)
  }
}

function attach(handle: ActorSystemHandle): Promise<Attachment> {
  const attaching = makeAttachment(handle)
  attachments.set(handle.system, attaching)
  attaching.catch(() => attachments.delete(handle.system))
  return attaching
}

async function makeAttachment(handle: ActorSystemHandle): Promise<Attachment> {
  const { system, opener, buffers, tellsEvents } = handle
  systemMemory(buffers)
  const { part, runtime } = makePart(
    system,
    (makeKernel) => attachThread(buffers, makeKernel, () => walruses.get(system)),
    { tellsEvents },
  )
  const { thread, life } = part.transport
  let port: MessagePort
  try {
    port = await offerPort(opener, { to: system, thread, life })
  } catch (cause) {
    runtime.detach(true)
    part.close()
    throw Object.assign(systemClosed(), { cause })
  }
  const attachment: Attachment = { part, port, detach: runtime.detach, users: 0 }
  // The opener has closed the system, or has ended.
  port.once('close', () => {
    attachments.delete(system)
    leave(system, attachment, false)
  })
  return attachment
}

function leave(system: number, { part, port, detach }: Attachment, hasStopped: boolean): void {
  walruses.delete(system)
  // Counted here, and not once more by the first thread.
  part.kernel.lifecycle.abandonAll()
  detach(hasStopped)
  part.close()
  port.removeAllListeners('close')
  port.close()
}
