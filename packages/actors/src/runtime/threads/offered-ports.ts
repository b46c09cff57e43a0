import { randomInt } from 'node:crypto'
import { MessageChannel, type MessagePort, postMessageToThread, threadId } from 'node:worker_threads'
import { mainRealm, ownWords } from '@walrus-log/core'
import { KeepAlive } from '../lanes/doorbell.js'
import { simulation } from '../simulation.js'

/** What a thread says that will take part in a log or a system of another one: which thread's end the port's closing is. */
export interface PortOffer {
  /** See `takePorts`. */
  to: number
  /** The thread's number there, and which of those that have had it. */
  thread: number
  life: number
}

type Take = (offer: PortOffer, port: MessagePort) => void

interface Takers {
  readonly byName: Map<number, Take>
  receive(message: unknown): void
}

const KIND = 'walrus-port'
/** Above these a number is no safe integer once it is added to. */
const NAMES_MAX = 2 ** 47

/** A process may have this package more than once: all that are in a thread share what they take, because none knows what is another one's. */
const PLACE = Symbol.for('walrus-log.offered-ports')
const shared = mainRealm as { [PLACE]?: Takers }

function takers(): Takers {
  if (shared[PLACE] !== undefined) return shared[PLACE]
  const byName = new Map<number, Take>()
  const made: Takers = {
    byName,
    receive(message) {
      const offer = message as PortOffer & { kind: string; port: MessagePort }
      // Any thread may send anything.
      if (ownWords(offer?.kind) !== KIND) return
      const take = byName.get(offer.to)
      if (take === undefined) return offer.port.close()
      take(offer, offer.port)
      offer.port.postMessage('taken')
      offer.port.unref()
    },
  }
  shared[PLACE] = made
  // For good: who comes too late is told so, and it keeps no thread alive.
  mainRealm.process.on('workerMessage', made.receive)
  return made
}

/** Names something among all of the process that may be offered ports. */
export const newPortName = (): number => randomInt(1, NAMES_MAX)

/** Takes what other threads offer to `name`, until the function is called that this returns. */
export function takePorts(name: number, take: Take): () => void {
  const { byName } = takers()
  byName.set(name, take)
  const stop = (): void => void byName.delete(name)
  simulation.onKill(stop)
  return stop
}

/**
 * Offers the opener's thread a port; resolves to this end of it when the opener has taken it. It is closed when this
 * thread ends, however it does, and by the opener when the log or the system is closed. Keeps nothing alive.
 */
export async function offerPort(opener: number, offer: PortOffer): Promise<MessagePort> {
  const { port1, port2 } = new MessageChannel()
  const offered = { kind: KIND, ...offer, port: port2 }
  const keepAlive = new KeepAlive()
  keepAlive.hold()
  try {
    const taken = new Promise<void>((resolve, reject) => {
      port1.once('message', resolve)
      port1.once('close', () => reject(new Error('no thread accepted the port')))
    })
    // Another copy of this package may have the log or system in this very thread.
    const told = opener === threadId ? takers().receive(offered) : postMessageToThread(opener, offered, [port2])
    await Promise.all([taken, told])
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
