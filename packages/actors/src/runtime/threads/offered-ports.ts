import { MessageChannel, type MessagePort, postMessageToThread, threadId } from 'node:worker_threads'
import { internStrings, mainRealm } from '@walrus-log/core'
import { KeepAlive } from '../lanes/doorbell.js'
import { simulation } from '../simulation.js'

/** Accompanies the port that a thread sends to join another thread's log or system. It identifies the thread when the port closes. */
export interface PortOffer {
  /** The name that was passed to `acceptPorts`. */
  to: number
  /** The thread's number in that log or system. `life` is the incarnation of that number. */
  thread: number
  life: number
}

type Take = (offer: PortOffer, port: MessagePort) => void

interface Takers {
  readonly byName: Map<number, Take>
  receive(message: unknown): void
}

const KIND = 'walrus-port'

/**
 * A thread may load several copies of this package. They share one registry, because otherwise a copy could not tell whether an offer is
 * meant for another copy.
 */
const REGISTRY = Symbol.for('walrus-log.offered-ports')
const realm = mainRealm as { [REGISTRY]?: Takers }

function takers(): Takers {
  if (realm[REGISTRY] !== undefined) return realm[REGISTRY]
  const byName = new Map<number, Take>()
  const made: Takers = {
    byName,
    receive(message) {
      const offer = message as PortOffer & { kind: string; port: MessagePort; accepted?: Int32Array }
      // Ignore messages that are not offers, since application threads use this event too.
      if (internStrings(offer?.kind) !== KIND) return
      const take = byName.get(offer.to)
      if (take === undefined) return offer.port.close()
      take(offer, offer.port)
      // A copy of an earlier release sends no such word.
      if (offer.accepted !== undefined) Atomics.store(offer.accepted, 0, 1)
      offer.port.postMessage('taken')
      offer.port.unref()
    },
  }
  realm[REGISTRY] = made
  // Never removed, so that late offers are still refused. The listener does not keep the thread alive. It goes first, because a listener of
  // the application may throw at an offer.
  mainRealm.process.prependListener('workerMessage', made.receive)
  return made
}

/** Accepts ports that other threads offer to `name`. Returns a function that stops accepting them. */
export function acceptPorts(name: number, take: Take): () => void {
  const { byName } = takers()
  byName.set(name, take)
  const stop = (): void => void byName.delete(name)
  simulation.onKill(stop)
  return stop
}

/**
 * Offers a port to the opener's thread, and resolves to the local end once it is accepted. The port closes when this thread ends for any
 * reason, or when the opener closes the log or system. It does not keep the process alive.
 */
export async function offerPort(opener: number, offer: PortOffer): Promise<MessagePort> {
  const { port1, port2 } = new MessageChannel()
  const offered = { kind: KIND, ...offer, port: port2, accepted: new Int32Array(new SharedArrayBuffer(4)) }
  const keepAlive = new KeepAlive()
  keepAlive.hold()
  try {
    const taken = new Promise<void>((resolve, reject) => {
      port1.once('message', resolve)
      port1.once('close', () => reject(new Error('no thread accepted the port')))
    })
    // The log or system may belong to another copy of this package in the same thread.
    const sent = opener === threadId ? takers().receive(offered) : postMessageToThread(opener, offered, [port2])
    // Node also rejects if another listener has thrown. Closing an accepted port would make the opener free this thread's lanes.
    const delivered = Promise.resolve(sent).catch((error) => {
      if (Atomics.load(offered.accepted, 0) === 0) throw error
    })
    await Promise.all([taken, delivered])
  } catch (error) {
    port1.close()
    throw error
  } finally {
    keepAlive.close()
  }
  port1.removeAllListeners('close')
  port1.unref()
  return port1
}
