import { WalrusError } from '@walrus-log/core'
import { wrap } from 'comlink'
import { addressKey } from '../kernel/address.js'
import { checkFunction } from '../kernel/checks.js'
import type { ActorContext } from '../kernel/context-types.js'
import { defineActor } from '../kernel/define-actor.js'
import type { ActorDefinition } from '../kernel/definition.js'
import { type ActorRef, checkRef } from '../kernel/ref.js'
import type { Remote } from './remote.js'
import { RemoteConnection } from './remote-connection.js'
import type { WireMessage } from './wire-message.js'

/** The messages between the actor that holds an object and the actor that represents the object's user. */
interface Peer {
  /**
   * Carries comlink's messages. The compiler uses this method to recognize the ref of a remote object.
   *
   * @ignore
   */
  call(channel: number, message: WireMessage, from: ActorRef<Peer>): Promise<WireMessage>
}

/** The protocol of an actor from `defineRemote`. `Target` is the type of its object. */
export interface RemoteProtocol<Target> extends Peer {
  /**
   * Never set. The compiler infers the object's type from it.
   *
   * @ignore
   */
  readonly target?: Target
}

/** Calls have no deadline. They fail when the object's actor ends. */
const CALL = { timeoutMs: Number.POSITIVE_INFINITY }

/**
 * Defines an actor that holds an object, class or function for other threads to use through `wrapRemote`. `setUp` creates that value at the
 * start of each incarnation. Async calls may overlap.
 *
 * @example
 * ```js
 * // maths.js
 * export default defineRemote(() => ({ double: (number) => 2 * number }))
 *
 * // main.js
 * const ref = await walrus.spawn(new URL('./maths.js', import.meta.url))
 * const { remote, close } = wrapRemote(await walrus.actors(), ref)
 * console.log(await remote.double(21)) // 42
 * close()
 * ```
 */
export function defineRemote<Target extends object, Args = undefined>(
  setUp: (context: ActorContext<RemoteProtocol<Target>, Args>) => Target,
): ActorDefinition<RemoteProtocol<Target>, Args> {
  checkFunction('defineRemote', 'setUp', setUp)
  return defineActor<RemoteProtocol<Target>, Args>(
    (context) => {
      const target = setUp(context)
      const connections = new Map<string, RemoteConnection>()
      const connect = (key: string, from: ActorRef<Peer>): RemoteConnection => {
        const made = new RemoteConnection(
          (channel, message) => from.ask.with(CALL).call(channel, message, self),
          'answerer',
        )
        connections.set(key, made)
        made.expose(target, 0)
        context.watch(from)
        return made
      }
      const self = context.self as unknown as ActorRef<Peer>
      return {
        call(channel: number, message: WireMessage, from: ActorRef<Peer>) {
          const key = keyOf(from)
          return (connections.get(key) ?? connect(key, from)).receive(channel, message)
        },
        onEnded(ref: ActorRef<object>) {
          const key = keyOf(ref)
          connections.get(key)?.close()
          connections.delete(key)
        },
      } as never
    },
    { reentrant: true },
  )
}

/** Anything that can spawn an actor in its own thread: an `ActorSystem`, or an actor's context. */
export interface Spawner {
  /** Starts an actor in this thread. */
  spawn(definition: ActorDefinition<Peer, undefined>): ActorRef<Peer>
}

/** A remote object, and the means to release it. */
export interface Wrapped<Target> {
  /** The remote object. Its methods return promises. */
  readonly remote: Remote<Target>
  /** Releases the object, and everything that was passed through `proxy`. */
  close(): void
}

/**
 * Returns a comlink remote object for the value that a `defineRemote` actor holds. Its methods return promises. Values marked by `proxy`
 * stay in their thread and are called there.
 *
 * Calls reject with `ACTOR_STOPPED` or `ACTOR_FAILED` when the actor ends. The object's own errors keep their name, message, stack, `code`,
 * string and number fields, and `cause`.
 */
export function wrapRemote<Target>(spawner: Spawner, ref: ActorRef<RemoteProtocol<Target>>): Wrapped<Target> {
  checkRef('wrapRemote', ref)
  // The caller passed a log, whose `spawn` is asynchronous.
  if (typeof (spawner as { actors?: unknown } | undefined)?.actors === 'function') {
    throw new WalrusError(
      'INVALID_ARGUMENT',
      'wrapRemote needs an actor system instead of a log; call wrapRemote(await walrus.actors(), ref)',
      {
        field: 'spawner',
      },
    )
  }
  const peer = ref as unknown as ActorRef<Peer>
  let isClosed = false
  let end = (): void => {}
  const connection: RemoteConnection = new RemoteConnection(
    (channel, message) => peer.ask.with(CALL).call(channel, message, own),
    'asker',
  )
  const own = spawner.spawn(
    defineActor<Peer>(
      ({ stop }) => {
        end = () => stop()
        if (isClosed) stop()
        return {
          call: (channel, message) => connection.receive(channel, message),
          onStop: () => connection.close(),
        }
      },
      { reentrant: true },
    ),
  )
  return {
    remote: wrap(connection.channel(0)) as Remote<Target>,
    close() {
      isClosed = true
      connection.close()
      end()
    },
  }
}

function keyOf(ref: ActorRef<object>): string {
  const { thread, slot, life } = ref.address
  return addressKey(thread, slot, life)
}
