import { brokenInvariant } from '@walrus-log/core'
import { absentError } from './absence.js'
import type { Address } from './address.js'
import { addressKey } from './address.js'
import type { Cell } from './cell.js'
import type { ControlMessage } from './contract.js'
import * as kinds from './control.js'
import type { Endings } from './endings.js'
import { endFrom, errorFrom } from './errors.js'
import type { Lifecycle } from './lifecycle.js'
import type { KernelParts } from './parts.js'
import type { NameRegistry } from './registry.js'
import type { Spawner, SpawnSpec } from './spawner.js'
import type { Supervisor } from './supervisor.js'
import type { Watches } from './watches.js'

/** The kernel parts that handle control messages. */
interface Receivers extends KernelParts {
  readonly endings: Endings
  readonly lifecycle: Lifecycle
  readonly registry: NameRegistry
  readonly spawner: Spawner
  readonly supervisor: Supervisor
  readonly watches: Watches
}

/** Dispatches a control message. Messages for an actor that has ended are ignored. */
export function onControl(kernel: Receivers, from: number, message: ControlMessage): void {
  // Answers are by far the most frequent kind.
  if (message[0] === kinds.ANSWER) return kernel.asks.resolve(message[1] as number, message[2])
  const [kind, a, b, c, d, e] = message as readonly [number, ...never[]]
  switch (kind) {
    case kinds.REFUSAL:
      if (b == null) kernel.asks.refuse(a, (to, method) => absentError(kernel, to, method))
      else kernel.asks.reject(a, errorFrom(b))
      break
    case kinds.SPAWN: {
      kernel.spawner.onSpawn(from, a, b, c, d as SpawnSpec, (e as Address | null | undefined) ?? undefined)
      break
    }
    case kinds.SPAWNED:
      kernel.spawner.onSpawned(from, a, b, c)
      break
    case kinds.SPAWN_FAILED:
      kernel.spawner.onSpawnFailed(a, b, c)
      break
    case kinds.SPAWN_FOR:
      kernel.spawner.onSpawnFor(from, a, b, c)
      break
    case kinds.SPAWNED_FOR:
      kernel.spawner.onSpawnedFor(a, b, c)
      break
    case kinds.STOP_ACTOR:
    case kinds.KILL_ACTOR:
    case kinds.SUSPEND_ACTOR:
    case kinds.RESTART_ACTOR:
    case kinds.RESUME_ACTOR: {
      const cell = kernel.cells.find(a, b)
      if (cell !== undefined) direct(kernel, cell, kind, c)
      else if (d !== undefined)
        kernel.endings.endAtParent(
          { thread: kernel.thread, slot: a, life: b, parentThread: d },
          kind === kinds.KILL_ACTOR,
        )
      break
    }
    case kinds.CHILD_FAILED:
      onChildFailed(kernel, from, message)
      break
    case kinds.CHILD_ENDED: {
      const child = kernel.remoteChildren.get(addressKey(from, a, b))
      if (child !== undefined) kernel.supervisor.forget(child, endFrom(c))
      break
    }
    case kinds.CHILD_ENDING: {
      const child = kernel.remoteChildren.get(addressKey(from, a, b))
      if (child !== undefined) child.isUnwanted = true
      break
    }
    case kinds.END_CHILD: {
      const child = kernel.remoteChildren.get(addressKey(a, b, c))
      if (child === undefined) break
      if (e) kernel.supervisor.endBlocked(child)
      else kernel.supervisor.endAsAsked(child, d)
      break
    }
    case kinds.WATCH:
      kernel.watches.hold(b, c, { watch: a, thread: d }, e)
      break
    case kinds.WATCH_CHILD:
      kernel.watches.holdOfChild(b, c, d, { watch: a, thread: e })
      break
    case kinds.WATCHED:
      kernel.watches.onWatched(a, b, c)
      break
    case kinds.WATCHED_ENDED:
      kernel.watches.onEnded(a, endFrom(b))
      break
    case kinds.UNWATCH:
      kernel.watches.release(b, c, { watch: a, thread: d }, e)
      break
    case kinds.UNWATCH_CHILD:
      kernel.watches.releaseOfChild(b, c, d, { watch: a, thread: e })
      break
    case kinds.REGISTER:
    case kinds.FIND:
    case kinds.SUBSCRIBE:
    case kinds.UNSUBSCRIBE:
      kernel.registry.onRequest(from, kind, message.slice(1))
      break
    case kinds.REGISTERED:
    case kinds.FOUND:
    case kinds.NAME_CHANGED:
      kernel.registry.onAnswer(kind, message.slice(1))
      break
    case kinds.ACTOR_GONE:
      kernel.outbox.forget({ thread: from, slot: a, life: b })
      break
    default:
      throw brokenInvariant(`a control message of kind ${kind} from thread ${from}`)
  }
}

function direct({ lifecycle, root }: Receivers, cell: Cell, kind: number, error: unknown): void {
  if (cell === root) return
  switch (kind) {
    case kinds.STOP_ACTOR:
      lifecycle.stop(cell)
      break
    case kinds.KILL_ACTOR:
      lifecycle.kill(cell, error == null ? undefined : errorFrom(error))
      break
    case kinds.SUSPEND_ACTOR:
      lifecycle.suspend(cell)
      break
    case kinds.RESTART_ACTOR:
      lifecycle.restart(cell, errorFrom(error))
      break
    default:
      lifecycle.resume(cell)
  }
}

function onChildFailed(kernel: Receivers, from: number, message: ControlMessage): void {
  const [, slot, life, error, hasState] = message as readonly [number, number, number, unknown, boolean]
  const child = kernel.remoteChildren.get(addressKey(from, slot, life))
  if (child !== undefined) kernel.supervisor.onFailed(child.parent, child, errorFrom(error), hasState)
  else kernel.sendControl(from, kinds.control(kinds.KILL_ACTOR, slot, life, error))
}
