import {
  CLIENT_FREE,
  CLIENT_LIFE_AT,
  CLIENT_OPEN,
  CLIENT_STATE_AT,
  CLIENT_THREAD_AT,
  CLIENTS_MAX,
  clientAt,
  HEADER_ATTACH_SIGNAL_AT,
  HOST_CLIENT,
} from '../../../runtime/memory/layout.js'
import { answerClient, type ClientAnswers } from '../../../runtime/messages/control-channel.js'
import type { LogClient } from '../../client/log-client.js'
import { poolsOf } from '../../stats/pools.js'
import type { LogHost } from '../log-host.js'
import { freeHeldRuns, watchThreads } from './ended-threads.js'

/** Whenever the host's doorbell rings, registers newly attached threads and answers the calls of all attached threads. */
export function answerAttachedThreads(client: LogClient, host: LogHost): void {
  const { memory } = client
  const clients = new Map<number, ClientAnswers & { life: number }>()
  const stopWatching = watchThreads(memory, host.groups.place, {
    onFenced: (number) => host.threadEnded?.(number),
    onEnded(number) {
      const answers = clients.get(number)
      answers?.stop()
      clients.delete(number)
      host.threadEnded?.(number)
      void freeHeldRuns(memory, number, () => answers?.isRunning('fetch') === true)
    },
  })
  const taken = (): number[] =>
    Array.from({ length: memory.clientsUsed }, (_, number) => clientAt(number)).filter(
      (at) => Atomics.load(memory.words, at + CLIENT_STATE_AT) !== CLIENT_FREE,
    )
  const gauge = poolsOf(memory).add({
    name: 'log_threads',
    what: 'slots for threads of the log',
    max: CLIENTS_MAX,
    used: () => taken().length,
    users: () => taken().map((at) => [`thread ${memory.words[at + CLIENT_THREAD_AT]}`, 1]),
    remedy: 'attach once in each thread, and use the log in fewer threads',
  })
  let attachSeen = 0
  client.doorbell.listen({
    poll() {
      host.poll()
      if (client.isClosed) stopWatching()
      const attached = Atomics.load(memory.words, HEADER_ATTACH_SIGNAL_AT)
      if (attached !== attachSeen) {
        attachSeen = attached
        for (let number = HOST_CLIENT + 1; number < memory.clientsUsed; number++) syncClient(number)
        gauge.check()
      }
      for (const [number, attached] of clients) {
        // Another thread may have reused the slot, with different memory for its lanes.
        if (memory.words[clientAt(number) + CLIENT_LIFE_AT] === attached.life) attached.poll()
      }
      return true
    },
  })

  function syncClient(number: number): void {
    const at = clientAt(number)
    const life = memory.words[at + CLIENT_LIFE_AT]
    if (Atomics.load(memory.words, at + CLIENT_STATE_AT) !== CLIENT_OPEN) clients.delete(number)
    else if (clients.get(number)?.life !== life) clients.set(number, { life, ...answerClient(memory, number, host) })
  }
}
