import { WalrusError } from '@walrus-log/core'
import {
  type Cell,
  CLOSING,
  ENDED,
  NEW,
  PRE_RESTART,
  RESTARTING,
  RUNNING,
  STARTING,
  STOPPING,
  SUSPENDED,
  type Table,
} from './cell.js'
import { IncarnationContext } from './context.js'
import { CHILD_ENDED, CHILD_ENDING, CHILD_FAILED, control } from './control.js'
import type { End, Hooks } from './definition.js'
import { KILL_GRACE_MS } from './endings.js'
import { endToSend, errorToSend, failedError, stoppedError, toError } from './errors.js'
import type { KernelParts } from './parts.js'

/**
 * An actor's state machine. External requests (`stop`, `kill`, `restart`, `resume`) only set the state. The actor's code runs in its own
 * turn (`advance`), never inside another actor's.
 *
 *     NEW → STARTING → RUNNING → SUSPENDED → RUNNING           resumed
 *                                          → PRE_RESTART → RESTARTING → NEW
 *     any → STOPPING → CLOSING → ENDED
 */
export class Lifecycle {
  /** The thread left its system without ending its actors, so their cells have no `end`. */
  isAbandoned = false
  readonly #kernel: KernelParts

  constructor(kernel: KernelParts) {
    this.#kernel = kernel
  }

  /** Takes the next step for an actor that is not running. Returns false if it has to wait for other actors. */
  advance(cell: Cell): boolean {
    switch (cell.state) {
      case NEW:
        this.#start(cell)
        return true
      case PRE_RESTART:
        this.#beginRestart(cell)
        return true
      case RESTARTING:
        if (hasChildren(cell)) return false
        this.#finishRestart(cell)
        return true
      case STOPPING:
        if (hasChildren(cell)) return false
        this.#close(cell)
        return true
      default:
        return false
    }
  }

  /** `hasState` means that the actor could resume. `isAnswered` means that an ask has already been rejected with the error. */
  fail(cell: Cell, error: Error, hasState = cell.state === RUNNING, isAnswered = false): void {
    if (cell.state >= STOPPING) {
      if (cell.end?.reason === 'stopped') cell.end = { reason: 'failed', error }
      return
    }
    if (cell.state >= SUSPENDED) return
    const kernel = this.#kernel
    if (cell.extras?.scope !== undefined && !cell.extras.isRefusing) cell.extras.scope.failure = error
    kernel.report('failed', cell, { error })
    if (this.#settleStart(cell, error)) return
    if (!isAnswered) kernel.reportUnnoticed('failed', cell, error)
    if (cell.state === STARTING && cell.isClosed) {
      // The actor was asked to stop, but cannot start. Kill it, or it would keep restarting and never reach the stop marker.
      this.kill(cell, error)
      return
    }
    if (cell.state === STARTING) cell.more.startError = error
    cell.state = SUSPENDED
    const remote = cell.extras?.remoteParent
    if (remote !== undefined) {
      const message = control(CHILD_FAILED, cell.slot, cell.life, errorToSend(error), hasState)
      kernel.sendControl(remote.thread, message)
    } else if (cell.parent !== null) kernel.supervisor.onFailed(cell.parent, cell, error, hasState)
  }

  resume(cell: Cell): void {
    if (cell.state !== SUSPENDED) return
    if (cell.behaviour === null) {
      this.restart(cell, new Error('the actor had not started'))
      return
    }
    cell.state = RUNNING
    if (cell.extras !== null) cell.extras.isPaused = false
    if (cell.extras?.scope !== undefined) cell.extras.scope.failure = undefined
    this.#kernel.supervisor.resumeEscalated(cell)
    this.#kernel.schedule(cell)
  }

  suspend(cell: Cell): void {
    if (cell.state === RUNNING || cell.state === STARTING) cell.state = SUSPENDED
  }

  restart(cell: Cell, error: Error): void {
    if (cell.state !== SUSPENDED) return
    cell.state = PRE_RESTART
    cell.isEscalated = false
    cell.more.restartError = error
    this.#abandon(cell, (method) => failedError(method, error))
    this.#kernel.schedule(cell)
  }

  stop(cell: Cell): void {
    if (cell.state === SUSPENDED) this.#beginEnd(cell, { reason: 'stopped' })
    else if (cell.extras?.beforeStop !== undefined && !cell.isClosed) this.#stopLater(cell, cell.extras.beforeStop)
    else if (!cell.isClosed) {
      cell.close()
      this.#kernel.schedule(cell)
      this.#notifyEnding(cell)
    }
  }

  #stopLater(cell: Cell, beforeStop: () => Promise<void>): void {
    this.#notifyEnding(cell)
    void beforeStop().then(() => {
      cell.more.beforeStop = undefined
      this.stop(cell)
    })
  }

  /** Tells a remote parent not to restart the actor, even if its thread dies. */
  #notifyEnding(cell: Cell): void {
    const parent = cell.extras?.remoteParent
    if (parent !== undefined) this.#kernel.sendControl(parent.thread, control(CHILD_ENDING, cell.slot, cell.life))
  }

  /** Ends the actor and discards its mailbox. With an error, it ends as failed. */
  kill(cell: Cell, error?: Error): void {
    if (cell.state === ENDED) return
    const end: End = error === undefined ? { reason: 'killed' } : { reason: 'failed', error }
    if (cell.state !== CLOSING) this.#beginEnd(cell, end)
    else {
      cell.end = end
      this.#finish(cell)
    }
  }

  /** Called when the actor reaches the stop marker in its mailbox. */
  onStopReached(cell: Cell): void {
    this.#beginEnd(cell, { reason: 'stopped' })
  }

  onChildEnded(parent: Cell): void {
    if (parent.state === STOPPING || parent.state === RESTARTING) this.#kernel.schedule(parent)
  }

  /** Runs user code and calls `then` once it settles, unless the actor's generation has changed. */
  runHook(cell: Cell, hook: () => unknown, then: (error: Error | undefined) => void): void {
    const { generation } = cell
    let result: unknown
    try {
      result = hook()
    } catch (error) {
      if (cell.generation === generation) then(toError(error))
      return
    }
    if (!isThenable(result)) {
      if (cell.generation === generation) then(undefined)
      return
    }
    if (cell.generation !== generation) {
      result.then(undefined, ignore)
      return
    }
    cell.isBusy = true
    const settle = (error: Error | undefined) => {
      if (cell.generation !== generation) return
      cell.isBusy = false
      then(error)
      this.#kernel.schedule(cell)
    }
    result.then(
      () => settle(undefined),
      (error) => settle(toError(error)),
    )
  }

  #start(cell: Cell): void {
    cell.state = STARTING
    const { generation } = cell
    let behaviour: unknown
    try {
      behaviour = cell.definition.setUp(new IncarnationContext(this.#kernel, cell) as never)
      checkBehaviour(behaviour)
    } catch (error) {
      if (cell.generation === generation) this.fail(cell, toError(error))
      return
    }
    if (cell.generation !== generation) return
    cell.behaviour = behaviour as Hooks & Table
    // `become` may have been called already.
    if (cell.table === null) cell.table = cell.behaviour
    else cell.more.tables = [cell.behaviour, ...(cell.extras?.tables ?? [])]
    const { onStart } = cell.behaviour
    if (onStart === undefined) this.#onStarted(cell)
    else {
      this.runHook(
        cell,
        () => onStart.call(behaviour),
        (error) => (error === undefined ? this.#onStarted(cell) : this.fail(cell, error)),
      )
    }
  }

  #onStarted(cell: Cell): void {
    if (cell.state === STARTING) cell.state = RUNNING
    if (cell.extras !== null) cell.extras.startError = undefined
    this.#settleStart(cell, undefined)
    if (cell.restarts > 0) this.#kernel.report('restarted', cell, { restarts: cell.restarts })
  }

  /** Reports the outcome of the first start to the spawner. An actor that fails its first start ends before the failure is reported. */
  #settleStart(cell: Cell, error: Error | undefined): boolean {
    const { started } = cell
    if (started === undefined) return false
    cell.started = undefined
    if (error === undefined) {
      started(undefined, false)
      return true
    }
    cell.finished = () => started(error, false)
    this.#leaveToParent(cell)
    this.kill(cell, error)
    return true
  }

  /** Rejects the spawn of an actor that ends before it has started. */
  #abortStart(cell: Cell, error: Error | undefined): void {
    const { started } = cell
    if (started === undefined) return
    cell.started = undefined
    this.#leaveToParent(cell)
    started(error ?? stoppedError('onStart'), true)
  }

  /** Detaches from a remote parent, which learns the outcome from the reply to its spawn. After a failed respawn, the parent decides what follows. */
  #leaveToParent(cell: Cell): void {
    const { extras } = cell
    if (extras === null) return
    extras.leftTo = extras.isKnownToParent ? extras.remoteParent?.thread : undefined
    extras.remoteParent = undefined
  }

  #beginRestart(cell: Cell): void {
    const onRestart = cell.behaviour?.onRestart
    const next = (error: Error | undefined) => {
      if (error !== undefined) this.#kernel.report('failed', cell, { error })
      cell.state = RESTARTING
      this.#endChildren(cell)
    }
    if (onRestart === undefined) next(undefined)
    else this.runHook(cell, () => onRestart.call(cell.behaviour!, cell.extras!.restartError!), next)
  }

  #finishRestart(cell: Cell): void {
    const closing = this.#endIncarnation(cell, cell.extras?.restartError)
    const stash = cell.extras?.stash
    if (stash !== undefined) {
      cell.extras!.stash = undefined
      cell.putBack(stash)
    }
    cell.restarts++
    cell.state = NEW
    // The successor's consumers must not share their partitions with the old ones.
    if (closing !== undefined) this.runHook(cell, () => closing, ignore)
  }

  #beginEnd(cell: Cell, end: End): void {
    const isGraceful = end.reason === 'stopped'
    const { error } = end
    if (!cell.isClosed) this.#notifyEnding(cell)
    cell.end = end
    cell.state = STOPPING
    cell.isClosed = true
    // On a plain stop, work is in flight only if the actor has failed. Abandon that work, as it may be waiting for turns that never come.
    this.#abandon(cell, (method) => (error === undefined ? stoppedError(method) : failedError(method, error)))
    this.#dropMailbox(cell)
    this.#abortStart(cell, error)
    if (end.reason === 'killed') this.#terminateBlockedLater(cell)
    if (!isGraceful) this.#endChildren(cell)
    else if (cell.children !== null) for (const child of [...cell.children]) this.#kernel.supervisor.stop(child)
    this.#kernel.schedule(cell)
  }

  /** A killed actor ends only after its children, so a pinned child gets no more time than if it had been killed itself. */
  #terminateBlockedLater(cell: Cell): void {
    const kernel = this.#kernel
    for (const child of cell.children ?? []) {
      if (child.isLocal || child.options.placement !== 'pinned') continue
      kernel.setAlarm(KILL_GRACE_MS, () => {
        if (cell.isParentOf(child) && child.address !== undefined) kernel.supervisor.endBlocked(child)
      })
    }
  }

  #endChildren(cell: Cell): void {
    if (cell.children !== null) for (const child of [...cell.children]) this.#kernel.supervisor.end(child)
  }

  #close(cell: Cell): void {
    cell.state = CLOSING
    const onStop = cell.behaviour?.onStop
    if (onStop === undefined) this.#release(cell)
    else {
      this.runHook(
        cell,
        () => onStop.call(cell.behaviour!, cell.end!),
        (error) => {
          if (error !== undefined) this.fail(cell, error)
          this.#release(cell)
        },
      )
    }
  }

  /** Ends the actor once what it has opened is closed. A kill does not wait for that. */
  #release(cell: Cell): void {
    const { extras, end } = cell
    if (extras?.scope === undefined || end!.reason === 'killed') return this.#finish(cell)
    extras.isReleasing = true
    this.runHook(
      cell,
      () => this.#endIncarnation(cell, end!.error),
      () => this.#finish(cell),
    )
  }

  #finish(cell: Cell): void {
    const kernel = this.#kernel
    const end = cell.end!
    cell.state = ENDED
    this.#abandon(cell, (method) => stoppedError(method, end.error))
    void this.#endIncarnation(cell, end.error)
    this.#dropMailbox(cell)
    kernel.cells.remove(cell)
    if (cell.ref !== null) cell.ref.cell = null
    const { extras, parent } = cell
    if (extras?.roomWaiters !== undefined) for (const wake of extras.roomWaiters) wake()
    kernel.watches.remember(kernel.addressOf(cell), end)
    kernel.watches.notifyEnd(extras?.watchers, end)
    if (extras?.leftTo === undefined) kernel.report('ended', cell, { end })
    if (end.reason === 'failed' && cell.finished === undefined) kernel.reportUnnoticed('ended', cell, end.error)
    const remote = extras?.remoteParent
    if (parent !== null) {
      parent.children?.delete(cell)
      if (cell.name !== undefined) parent.extras?.names?.delete(cell.name)
      this.onChildEnded(parent)
    } else if (remote !== undefined) {
      const message = control(CHILD_ENDED, cell.slot, cell.life, endToSend(end))
      kernel.sendControl(remote.thread, message)
    }
    cell.finished?.()
    kernel.onEnded(cell)
  }

  /** Releases everything that belongs to the current incarnation. Returns a promise if some of that takes time to close. */
  #endIncarnation(cell: Cell, error: Error | undefined): Promise<unknown> | undefined {
    cell.behaviour = null
    cell.table = null
    const { extras } = cell
    if (extras === null) return undefined
    if (extras.abort !== undefined) {
      extras.abort.abort(
        error ??
          new WalrusError('ACTOR_STOPPED', 'this incarnation of the actor has ended; cancel any work that it started'),
      )
    }
    extras.abort = undefined
    if (extras.timers !== undefined) for (const timer of extras.timers.values()) timer.cancel()
    extras.timers = undefined
    extras.receiveTimeoutAlarm?.cancel()
    extras.receiveTimeoutAlarm = undefined
    extras.receiveTimeoutMs = undefined
    for (const watch of extras.watching?.values() ?? []) this.#kernel.watches.remove(watch)
    extras.watching = undefined
    for (const unsubscribe of extras.subscriptions ?? []) unsubscribe()
    extras.subscriptions = undefined
    extras.system = undefined
    extras.isPaused = false
    extras.tables = undefined
    extras.router = undefined
    extras.isRefusing = false
    extras.beforeStop = undefined
    extras.restartError = undefined
    const { scope } = extras
    extras.scope = undefined
    return scope?.end()
  }

  /** Rejects the asks in flight, and ignores their eventual results. */
  #abandon(cell: Cell, errorOf: (method: string) => Error): void {
    cell.generation++
    cell.isBusy = false
    cell.inFlight = 0
    const { current } = cell
    cell.current = null
    if (current === null && cell.overlap === null) return
    const running = current === null ? cell.overlapping : [current, ...cell.overlapping]
    cell.overlap = null
    for (const envelope of running) {
      const error = errorOf(envelope.method)
      this.#kernel.askSignals.close(envelope, error)
      this.#kernel.post.refuse(envelope, error)
    }
  }

  /** Called when the thread leaves the system. Queued messages are counted as undelivered, and senders that wait for room are woken. */
  abandonAll(): void {
    this.isAbandoned = true
    for (const cell of this.#kernel.cells) {
      cell.isClosed = true
      this.#dropMailbox(cell)
      const waiters = cell.extras?.roomWaiters
      if (waiters === undefined) continue
      cell.extras!.roomWaiters = undefined
      for (const wake of waiters) wake()
    }
  }

  #dropMailbox(cell: Cell): void {
    const stash = cell.extras?.stash
    if (stash !== undefined) {
      cell.extras!.stash = undefined
      cell.putBack(stash)
    }
    const { deadLetters } = this.#kernel
    for (let envelope = cell.take(); envelope !== null; envelope = cell.take())
      deadLetters.discard('stopped', envelope, cell)
  }
}

function ignore(): void {}

export function isThenable(value: unknown): value is PromiseLike<unknown> {
  if (typeof value !== 'object' || value === null) return false
  try {
    return typeof (value as { then?: unknown }).then === 'function'
  } catch {
    // A user's getter threw, or a proxy was revoked. Sending the value will report the error.
    return false
  }
}

function hasChildren(cell: Cell): boolean {
  return cell.children !== null && cell.children.size > 0
}

function checkBehaviour(behaviour: unknown): void {
  if (typeof behaviour === 'object' && behaviour !== null && !isThenable(behaviour)) return
  throw new WalrusError(
    'INVALID_ARGUMENT',
    'the function passed to defineActor must return an object of handlers synchronously; do asynchronous work in onStart',
    { field: 'handlers' },
  )
}
