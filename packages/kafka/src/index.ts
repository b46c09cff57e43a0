// Every thread that uses walrus-log loads this module, so each function loads its code only when it is called.

import type { Walrus } from '@walrus-log/actors'
import type { KafkaListener } from './embedded/listen-kafka.js'
import type { KafkaOptions } from './embedded/options.js'

export type { KafkaListener } from './embedded/listen-kafka.js'
export type {
  KafkaErrorEvent,
  KafkaEvent,
  KafkaOperation,
  KafkaOptions,
  KafkaRefusedEvent,
  KafkaResource,
} from './embedded/options.js'

/**
 * Serves an embedded log to Kafka clients from a dedicated thread, and opens all of the log's topics. Rejects with `READ_ONLY`, or with
 * `INVALID_ARGUMENT` if an option is invalid, the port cannot be bound, the log already has a listener, or it did not come from
 * `Walrus.open`, like a cluster's client or the test kit's log. On a shared log, several processes may call it with the same port. One of
 * them then listens, and another takes over when it ends.
 *
 * Clients can produce to and fetch from existing topics while the thread that opened the log is blocked, unless the log has
 * `writers: 'inline'`. Changes of topics, groups, commits and the hooks wait for that thread.
 *
 * @example
 * ```js
 * await using kafka = await listenKafka(walrus, { port: 9092 })
 * console.log(kafka.address) // 127.0.0.1:9092
 * ```
 */
export async function listenKafka(walrus: Walrus, options?: KafkaOptions): Promise<KafkaListener> {
  return (await import('./embedded/listen-kafka.js')).listenKafka(walrus, options)
}
