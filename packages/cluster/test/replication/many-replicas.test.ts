import { existsSync, readdirSync } from 'node:fs'
import path from 'node:path'
import { ActorSystem, defineActor } from '@walrus-log/actors'
import { encodeBatch, NAMED_PRODUCER_ID_MIN, newTopicConfig, stampBatch } from '@walrus-log/core'
import { expect, onTestFinished, test } from 'vitest'
import { thisMachine as machine } from '#cluster/machine.js'
import { IdleReplicas } from '#cluster/node/threads/idle-replicas.js'
import { replicaOn } from '#cluster/replication/replica.actor.js'
import type { MaintenanceUser, ReplicaUser } from '#cluster/replication/replica-calls.js'
import { ReplicaStorage } from '#cluster/replication/storage/replica-storage.js'
import { temporaryDirectory } from '../support/temporary.js'

const FILES = '/proc/self/fd'

test.skipIf(!existsSync(FILES))('many topics accept records with only a few hundred open files', async () => {
  const directory = temporaryDirectory()
  const system = await ActorSystem.start()
  const storage = new ReplicaStorage(machine, { directory, thread: 0, filesMax: 192 })
  onTestFinished(() => system.close().then(() => storage.close()))
  const user = system.spawn(
    defineActor<ReplicaUser>(() => ({
      propose() {},
      failed() {},
      trim() {},
      fetchProducers() {},
      maintenanceFailed() {},
      watermarkPlace: () => ({ file: path.join(directory, 'watermarks'), at: 64, synced: 0, key: '', opening: 1 }),
    })),
  )
  const none = (): Promise<never> => Promise.reject(new Error('no segment is full'))
  const maintenanceUser = system.spawn(
    defineActor<MaintenanceUser>(() => ({ cleanUp: none, rewrite: none, stop() {} })),
  )
  const limits = {
    leaseEntriesMax: 1000,
    leaseCheckMs: 1000,
    copiesWanted: 1,
    syncMsMax: 60_000,
    beatMs: 1000,
    recoverMs: 1000,
  }
  const before = readdirSync(FILES).length
  const { region, length } = encodeBatch([{ value: Buffer.from('x') }], {
    producerId: NAMED_PRODUCER_ID_MIN,
    producerEpoch: 1,
    sequenceFirst: 0,
    timestampMs: 1,
  })
  stampBatch(region, 0, { baseOffset: 0, acknowledgedOffset: 0, leaseEpoch: 0, segmentId: 0 })
  const submission = { producer: NAMED_PRODUCER_ID_MIN, batch: region.u8.slice(0, length) }
  const shared = { storage, resting: new IdleReplicas(machine), outlet: { send() {}, settle() {} } }
  const thread = { machine, directory, node: 1, generation: 1, user, maintenanceUser, ...shared }
  const definition = replicaOn()
  const appendTo = async (topic: number): Promise<boolean> => {
    const config = newTopicConfig(`t${topic}`, {}, { durability: 'disk', createdMs: 1 })
    const args = { key: `t${topic}/0`, partition: 0, config, limits, resigned: 0, thread, onStarted() {} }
    const replica = system.spawn(definition, { args })
    replica.tell.addLeases([{ number: 1, holder: 1, generation: 1, first: 0, copies: [1] }])
    return replica.ask.with({ timeoutMs: 120_000 }).append(submission)
  }
  const accepted = await Promise.all(Array.from({ length: 180 }, (_, topic) => appendTo(topic)))
  expect(accepted).not.toContain(false)
  expect(readdirSync(FILES).length - before).toBeLessThan(420)
})
