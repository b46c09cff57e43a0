import { type Timer, WalrusError } from '@walrus-log/core'
import { logLosses, partitionLosses } from '../forward/protocol/losses.js'
import type { LogClient } from './log-client.js'
import type { TopicPlace } from './place.js'

/** How often a cluster is asked about a partition from which state was built. No node announces a rescue, and the state may be idle. */
const CHECK_MS = 5000

const byClient = new WeakMap<LogClient, Set<() => void>>()

/** Calls `listener` in this thread after any partition has lost records, until the returned function is called. */
export function onLosses(client: LogClient, listener: () => void): () => void {
  const listeners = byClient.get(client) ?? listen(client)
  listeners.add(listener)
  return () => void listeners.delete(listener)
}

function listen(client: LogClient): Set<() => void> {
  const listeners = new Set<() => void>()
  byClient.set(client, listeners)
  let seen = logLosses(client.memory)
  const poll = (): boolean => {
    const before = seen
    seen = logLosses(client.memory)
    if (seen !== before) for (const listener of [...listeners]) listener()
    return true
  }
  client.doorbell.listen({ poll })
  return listeners
}

/** For state that was built from a partition: calls `onLost` once if that loses records before the returned function is called. */
export function whenLost(
  client: LogClient,
  topic: TopicPlace,
  partition: number,
  onLost: (error: WalrusError) => void,
): () => void {
  if (!client.isForwarded) return () => {}
  const count = (): number => partitionLosses(client.memory, [topic.partitions[partition]])[0]
  const stopListening = onLosses(client, () => {
    if (count() === known) return
    stop()
    const { name } = topic.config
    const message = `partition ${partition} of ${name} may have lost records, so the state that was built from it is loaded again; repeat the call`
    onLost(new WalrusError('LOG_DIVERGED', message, { topic: name, partition }))
  })
  const known = count()
  let timer: Timer | undefined
  const checkLater = (): void => {
    timer = client.machine.after(CHECK_MS, () => {
      if (client.isClosed) return
      client.forwardedControl.checkForLoss(topic.config.name, partition).catch(() => {})
      checkLater()
    })
  }
  const stop = (): void => {
    stopListening()
    timer?.cancel()
  }
  // Of these logs only the test kit's has a store. It loses nothing, and its tests skip years.
  if (client.isInCluster && !client.memory.hasStore) checkLater()
  return stop
}
