// Runs all handlers against a real embedded log, in the test's own thread.

import { Walrus } from '@walrus-log/actors'
import { RawLog } from '@walrus-log/actors/internal/log/raw/raw-log.js'
import { EmbeddedBackend } from '#kafka/embedded/embedded-backend.js'
import { openGroupStore } from '#kafka/embedded/embedded-group-store.js'
import { startHandlers } from '#kafka/server/index.js'
import { Rig } from './rig.js'

export interface ServedLog {
  rig: Rig
  backend: EmbeddedBackend
  close(): Promise<void>
}

export async function serveLog(dir: string): Promise<ServedLog> {
  const walrus = await Walrus.open(dir)
  const log = await RawLog.attach(walrus.handle(), 'serveLog', '')
  const backend = new EmbeddedBackend(log, { autoCreate: true, partitions: 1 }, (error) => rig.errors.push(error))
  backend.advertise('broker.invalid', 1)
  const store = await openGroupStore(log.client, backend.brokerId)
  const started = startHandlers(backend, store)
  const rig: Rig = new Rig(started.handlers)
  return {
    rig,
    backend,
    async close() {
      for (const part of [rig.server, started, store, log, walrus]) await part.close()
    },
  }
}
