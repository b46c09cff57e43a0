// Connects a Kafka listener's thread to the groups on the log's host.

import { CLIENT_LIFE_AT, clientAt } from '../../runtime/memory/layout.js'
import type { KafkaListenerCalls } from '../client/group-messages.js'
import type { LogClient } from '../client/log-client.js'
import type { KafkaTerm, KafkaTransactionCalls } from '../transaction/protocol.js'
import { GroupClient } from './group-client.js'

export interface KafkaGroupClient {
  readonly calls: KafkaTerm
  /** Releases the claims of the Kafka members, so that another listener can open. */
  close(): Promise<void>
}

/** `client` must belong to a log that this process writes, and must have no consumers. See `KafkaListenerCalls.open`. */
export async function connectKafkaGroups(client: LogClient): Promise<KafkaGroupClient> {
  const thread = { client: client.client, life: client.memory.words[clientAt(client.client) + CLIENT_LIFE_AT] }
  const call = <Method extends keyof KafkaListenerCalls>(method: Method) =>
    ((...args: unknown[]) => client.localControl.kafkaGroups({ ...thread, method, args })) as KafkaListenerCalls[Method]
  const transact = <Method extends keyof KafkaTransactionCalls>(method: Method) =>
    ((...args: unknown[]) => call('transact')(method, args)) as KafkaTransactionCalls[Method]
  const link = new GroupClient(client, await call('open')())
  // The link lets the host detect this thread's exit.
  await link.link()
  return {
    calls: {
      recorded: call('recorded'),
      load: call('load'),
      isFromEarlierRun: call('isFromEarlierRun'),
      save: call('save'),
      claim: call('claim'),
      list: call('list'),
      remove: call('remove'),
      idle: call('idle'),
      expire: call('expire'),
      beforeRedriven: call('beforeRedriven'),
      commit: call('commit'),
      fetch: call('fetch'),
      transactions: {
        init: transact('init'),
        begin: transact('begin'),
        produce: transact('produce'),
        addOffsets: transact('addOffsets'),
        committers: transact('committers'),
        end: transact('end'),
        unstable: transact('unstable'),
        describe: transact('describe'),
      },
    },
    close: async () => {
      // If the log is already closed, there are no claims to release.
      await call('close')().catch(() => {})
      await link.close()
    },
  }
}
