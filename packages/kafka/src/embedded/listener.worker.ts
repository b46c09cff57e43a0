// The thread of an embedded listener. It owns the sockets and runs the handlers, so a busy application does not delay clients.

import { RawLog } from '@walrus-log/actors/internal/log/raw/raw-log.js'
import { THREAD_STOPPED, threadData, threadPort } from '@walrus-log/actors/internal/runtime/threads/start-thread.js'
import { encodeError, isError, PoolGauges, systemErrorCode, WalrusError } from '@walrus-log/core'
import { startHandlers } from '../server/handlers.js'
import { KafkaServer, listen } from '../server/index.js'
import { EmbeddedBackend } from './embedded-backend.js'
import { openGroupStore } from './embedded-group-store.js'
import type { FromListener, ListenerData, ToListener } from './messages.js'
import { advertisedAddress, type ListenerSettings } from './options.js'
import { RemoteHooks } from './remote-hooks.js'

const port = threadPort()
const post = (message: FromListener): void => port.postMessage(message)
const onError = (error: unknown): void => post({ type: 'error', error: encodeError(error) })

/** Starts listening, and resolves when it is time to close. Adds what it opens to `opened`. */
async function serve({ handle, settings }: ListenerData, opened: { close(): unknown }[]): Promise<void> {
  const log = await RawLog.attach(
    handle,
    'listenKafka',
    "for a cluster, start its nodes with 'walrus serve --node-id ID --kafka-port PORT'",
  )
  opened.push(log)
  const backend = new EmbeddedBackend(log, settings, onError)
  const { clock } = backend
  const store = await openGroupStore(log.client, backend.brokerId)
  opened.push(store)
  const pools = new PoolGauges((message) => post({ type: 'pool-filling', message }))
  const started = startHandlers(backend, store, { offsetsRetentionMs: settings.offsetsRetentionMs, onError, pools })
  opened.push(started)
  const hooks = new RemoteHooks(port, clock.nowMs)
  const listening = await listen(new KafkaServer({ handlers: started.handlers, clock, onError, pools }), {
    host: settings.host,
    port: settings.port,
    clock,
    tls: settings.tls,
    authenticate: settings.authenticates ? hooks.authenticate : undefined,
    authorize: settings.authorizes ? hooks.authorize : undefined,
    onError,
    onRefused: (refusal) => post({ type: 'refused', ...refusal }),
  }).catch((error) => {
    throw cannotListen(settings, error)
  })
  opened.push(log.reportPools(pools), listening)
  const bound = listening.address
  const { host, port: advertisedPort } = advertisedAddress(settings, bound)
  backend.advertise(host, advertisedPort)
  post({ type: 'listening', host, port: advertisedPort, bound: bound.port })
  const closeRequested = new Promise<void>((resolve) => {
    port.on('message', (message: ToListener) => message.type === 'close' && resolve())
  })
  await Promise.race([closeRequested, log.closing])
}

function cannotListen({ host, port, tls }: ListenerSettings, cause: unknown): WalrusError {
  const code = systemErrorCode(cause)
  if (tls !== undefined && !(isError(cause) && 'syscall' in cause))
    return new WalrusError('INVALID_ARGUMENT', `option tls cannot be used (${code}); check its key and cert`, {
      field: 'tls',
      cause,
    })
  const field = code === 'EADDRINUSE' || code === 'EACCES' ? 'port' : 'host'
  const remedy = field === 'port' ? 'choose another port, or 0 for any free one' : 'choose an address of this machine'
  return new WalrusError('INVALID_ARGUMENT', `cannot listen on ${host}:${port} (${code}); ${remedy}`, { field, cause })
}

async function run(): Promise<void> {
  const opened: { close(): unknown }[] = []
  try {
    await serve(threadData(), opened)
  } catch (error) {
    post({ type: 'not-started', error: encodeError(error) })
  }
  for (const part of opened.reverse()) await part.close()
  port.postMessage(THREAD_STOPPED)
  // Exits only this thread, even if a handler is still waiting.
  process.exit()
}

// Not awaited: see `withFileSystem` in actors.
void run()
