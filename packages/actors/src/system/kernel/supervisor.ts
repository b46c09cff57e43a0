import { isWalrusError } from '@walrus-log/core'
import { isLackOfRoom } from '../../runtime/lack-of-room.js'
import { affectedChildren, type FilledSupervision, judge } from '../../runtime/supervision.js'
import { addressKey } from './address.js'
import { type Cell, type Child, PRE_RESTART, type RemoteChild, RUNNING, STARTING, SUSPENDED } from './cell.js'
import { control, KILL_ACTOR, RESTART_ACTOR, RESUME_ACTOR, STOP_ACTOR, SUSPEND_ACTOR } from './control.js'
import type { End } from './definition.js'
import { errorToSend } from './errors.js'
import type { KernelParts } from './parts.js'

/**
 * How many counted crashes are excused until a record is blamed. A guard needs up to five for each of the three suspects that it may pursue
 * at once. Any further crash probably has another cause.
 */
const COUNTED_CRASHES_MAX = 16

/** Applies the rules of `runtime/supervision.ts` to the children of this thread's actors. */
export class Supervisor {
  readonly #kernel: KernelParts
  /** The errors of children that escalated a failure and have no state to resume with. */
  readonly #stateless = new WeakMap<Child, Error>()
  /** For each child that has lost its thread: that thread's verdicts, and the crashes that were excused since the last one. */
  readonly #excused = new WeakMap<Child, { verdicts: number; crashes: number }>()

  constructor(kernel: KernelParts) {
    this.#kernel = kernel
  }

  /** Decides what happens to a child that is suspended or has lost its thread. */
  onFailed(parent: Cell, child: Child, error: Error, hasState: boolean): void {
    if (!parent.isParentOf(child) || child.isRestartDue) return
    if (parent.state >= PRE_RESTART) {
      this.end(child, error)
      return
    }
    this.#decide(parent, child, error, hasState, child.options.supervision)
  }

  #decide(parent: Cell, child: Child, error: Error, hasState: boolean, options: FilledSupervision): void {
    const { services } = this.#kernel
    const isCounted = !child.isLocal && child.isLost && this.#maybeExcuse(child)
    const history = child.history ?? []
    const reason = isWalrusError(error) && error.code === 'UNKNOWN_OUTCOME' ? error.cause : error
    const isOutage = isWalrusError(reason) && ['NO_QUORUM', 'STORE_UNAVAILABLE'].includes(reason.code)
    const isDiskFull = isLackOfRoom(error)
    const isRefusal = child.isLocal && child.extras?.isRefusing === true
    const [nowMs, random] = [services.nowMs(), services.random()]
    const verdict = judge({ options, history, nowMs, random, hasState, isOutage, isDiskFull, isCounted, isRefusal })
    switch (verdict.action) {
      case 'resume':
        this.resume(child)
        break
      case 'escalate':
        if (!hasState) this.#stateless.set(child, error)
        this.#escalate(parent, child, error)
        break
      case 'stop':
        for (const each of this.#affected(parent, child)) this.end(each, error)
        break
      case 'restart':
        child.history = verdict.history
        this.#restartLater(this.#affected(parent, child), verdict.pauseMs, error)
    }
  }

  /** A verdict explains the earlier crashes, also the first of them, which no guard could count. */
  #maybeExcuse(child: RemoteChild): boolean {
    const notes = this.#kernel.services.crashNotes?.(child.thread!)
    if (notes === undefined) return false
    const known = this.#excused.get(child) ?? { verdicts: notes.verdicts, crashes: 0 }
    if (known.verdicts !== notes.verdicts) child.history = null
    const crashes = (known.verdicts === notes.verdicts ? known.crashes : 0) + Number(notes.isCounting)
    this.#excused.set(child, { verdicts: notes.verdicts, crashes })
    return notes.isCounting && crashes <= COUNTED_CRASHES_MAX
  }

  resume(child: Child): void {
    child.isEscalated = false
    if (child.isLocal) this.#kernel.lifecycle.resume(child)
    else if (child.isLost) this.#kernel.spawner.respawn(child)
    else this.#send(child, RESUME_ACTOR)
  }

  /** When a parent resumes, the children that escalated to it resume too, or restart if they cannot. */
  resumeEscalated(parent: Cell): void {
    for (const child of [...(parent.children ?? [])]) {
      if (!child.isEscalated) continue
      const error = this.#stateless.get(child)
      this.#stateless.delete(child)
      if (error === undefined) {
        this.resume(child)
        continue
      }
      child.isEscalated = false
      this.#decide(parent, child, error, false, { ...child.options.supervision, onFailure: 'restart' })
    }
  }

  /** Stops the child after its queued messages, or immediately if it is suspended. */
  stop(child: Child): void {
    if (child.isLocal) this.#kernel.lifecycle.stop(child)
    else if (child.isLost && !child.isArriving) this.forget(child, { reason: 'stopped' })
    else {
      child.isUnwanted = true
      if (!child.isArriving) this.#send(child, STOP_ACTOR)
    }
  }

  /** Kills the child. With an error, it ends as failed. */
  end(child: Child, error?: Error): void {
    if (child.isLocal) this.#kernel.lifecycle.kill(child, error)
    else if (child.isLost && !child.isArriving) {
      this.forget(child, error === undefined ? { reason: 'killed' } : child.lostBy!)
    } else {
      child.isUnwanted = true
      if (!child.isArriving) this.#send(child, KILL_ACTOR, errorToSend(error))
    }
  }

  /** Handles a killed child that has not ended, and so must be blocking its thread. Terminates the thread unless it is shared. */
  endBlocked(child: RemoteChild): void {
    child.isUnwanted = true
    if (!child.isLost) this.#kernel.services.releaseThread(child.thread!, true)
  }

  /** Handles a stop or kill that another caller requested. */
  endAsAsked(child: RemoteChild, isNow: boolean): void {
    if (isNow) this.end(child)
    else this.stop(child)
  }

  /** Removes a remote child that has ended, and notifies its parent and watchers. */
  forget(child: RemoteChild, end: End): void {
    const kernel = this.#kernel
    const { address, parent } = child
    if (!parent.children?.delete(child)) return
    if (address !== undefined) {
      kernel.remoteChildren.delete(addressKey(address.thread, address.slot, address.life))
      kernel.outbox.forget(address)
      kernel.watches.remember(address, end)
    }
    if (child.isLost) {
      // The child's own kernel is gone and cannot report the end.
      kernel.reportEndOf(child, end)
      if (child.options.placement === 'pinned') kernel.services.releaseThread(child.thread!, false)
    }
    kernel.spawner.leaveBulkhead(child)
    if (child.name !== undefined) parent.extras?.names?.delete(child.name)
    kernel.watches.notifyEnd(child.watchers, end)
    kernel.lifecycle.onChildEnded(parent)
  }

  /** The thread of a child has ended. */
  onLost(child: RemoteChild, end: End): void {
    if (child.isLost) return
    child.isLost = true
    child.lostBy = end
    if (child.isUnwanted || child.parent.state >= PRE_RESTART) {
      this.forget(child, end)
      return
    }
    this.onFailed(child.parent, child, end.error ?? new Error(`its thread has ended: ${end.reason}`), false)
  }

  #affected(parent: Cell, child: Child): Child[] {
    return affectedChildren(parent.definition.children, parent.children!, child)
  }

  #escalate(parent: Cell, child: Child, error: Error): void {
    if (parent === this.#kernel.root) {
      this.end(child, error)
      return
    }
    child.isEscalated = true
    this.#kernel.lifecycle.fail(parent, error)
  }

  #restartLater(children: readonly Child[], pauseMs: number, error: Error): void {
    for (const child of children) {
      child.isRestartDue = true
      this.#suspend(child)
    }
    const restart = () => {
      for (const child of children) this.#restart(child, error)
    }
    if (pauseMs === 0) restart()
    else this.#kernel.setAlarm(pauseMs, restart)
  }

  #suspend(child: Child): void {
    if (child.isLocal) {
      if (child.state === RUNNING || child.state === STARTING) child.state = SUSPENDED
    } else if (!child.isLost && !child.isArriving) this.#send(child, SUSPEND_ACTOR)
  }

  #restart(child: Child, error: Error): void {
    child.isRestartDue = false
    if (!child.parent?.isParentOf(child)) return
    if (child.isLocal) this.#kernel.lifecycle.restart(child, error)
    else if (child.isLost) this.#kernel.spawner.respawn(child)
    else if (!child.isArriving) {
      child.restarts++
      this.#send(child, RESTART_ACTOR, errorToSend(error))
    }
  }

  #send(child: RemoteChild, kind: number, ...members: unknown[]): void {
    const { thread, slot, life } = child.address!
    this.#kernel.sendControl(thread, control(kind, slot, life, ...members))
  }
}
