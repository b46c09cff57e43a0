import {
  BATCH_HEADER_BYTES,
  closeBatch,
  encodeBatch,
  NAMED_PRODUCER_ID_MIN,
  PartitionLog,
  stampBatch,
  verifyLog,
} from '@walrus-log/core'
import { afterEach, expect, test, vi } from 'vitest'
import { backupCluster } from '#cluster/backup/cluster-backup.js'
import { ClusterDestination } from '#cluster/client/cluster-destination.js'
import { adopt } from '#cluster/node/membership/adoption.js'
import { ReplicaLog } from '#cluster/replication/storage/replica-log.js'
import { batchOf } from '#cluster/replication/values.js'
import { quietCluster } from './quiet-cluster.js'
import { addressOf, CLIENT_PORT } from './world.js'

afterEach(() => void vi.restoreAllMocks())

const ORIGIN = { producerId: NAMED_PRODUCER_ID_MIN + 5, producerEpoch: 0, sequenceFirst: 0, timestampMs: 1 }
const RECORDS = [{ value: Buffer.from('Grüße aus Köln, schöne Größe ääää') }]

/** A batch whose record length counts characters instead of bytes. Its checksums are valid. */
function malformed(): Uint8Array {
  const { region, length } = encodeBatch(RECORDS, ORIGIN)
  region.u32[BATCH_HEADER_BYTES / 4] = RECORDS[0].value.toString().length - 1
  closeBatch(region, 0, length, { ...ORIGIN, recordCount: 1, attributes: 0, timestampFirst: 1, timestampMax: 1 })
  stampBatch(region, 0, { baseOffset: 0, acknowledgedOffset: 0, leaseEpoch: 0, segmentId: 0 })
  return region.u8.slice(0, length)
}

async function scene() {
  const cluster = await quietCluster(3)
  const { world, holderOf } = cluster
  const append = async (topic: string, batch: Uint8Array): Promise<number> =>
    world.settled(
      'the request is answered',
      Promise.resolve(world.at(await holderOf(topic)).append(`${topic}/0`, { batch, isFirst: true })),
    )
  /** Stores the malformed batch as an earlier version did, by swapping it for a valid one after the leader's check. */
  const store = async (topic: string): Promise<number> => {
    const original = ReplicaLog.prototype.writeTogether
    vi.spyOn(ReplicaLog.prototype, 'writeTogether').mockImplementationOnce(function (this: ReplicaLog, appends) {
      const watched = this.append
      this.append = (region, bytes, epoch, at) => {
        this.append = watched
        // The world's rules decode each record, so they must see the valid batch.
        const stage = vi.spyOn(PartitionLog.prototype, 'stage')
        stage.mockImplementationOnce(function (this: PartitionLog) {
          region.u8.set(malformed(), at)
          stage.mockRestore()
          this.stage(region, at!)
        })
        watched.call(this, region, bytes, epoch, at)
      }
      return original.call(this, appends)
    })
    return append(topic, batchOf(RECORDS, ORIGIN))
  }
  return { ...cluster, append, store }
}

test.each(['trips', '__cursors'])(
  'a batch with a wrong record length is refused by the leader of %s',
  async (topic) => {
    const { append, requireNew } = await scene()
    await expect(append(topic, malformed())).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
    await requireNew()
  },
)

test('GET reports the offset of a stored malformed batch, and verify reports the batch until it is trimmed', async () => {
  const { world, ask, store, holderOf, requireWell } = await scene()
  const [node] = world.nodes
  await ask(node, 'PUT trips before')
  const offset = await store('trips')
  await ask(node, 'PUT trips after')
  await requireWell()
  expect(await ask(node, 'GET trips')).toEqual(['OK before'])
  const refusal = new RegExp(
    `^ERR .*malformed batch at offsets ${offset} to ${offset}.*trim trips --partition 0 --before ${offset + 1}`,
  )
  expect(await ask(node, 'GET trips')).toEqual([expect.stringMatching(refusal)])
  expect(await ask(node, `FETCH trips 1 ${offset}`)).toEqual([expect.stringMatching(refusal)])
  const findings = () =>
    [...verifyLog({ fs: node.disk, directory: '/data/node-1', topics: ['trips'], nowMs: 1 })][0].partitions[0].findings
  expect(findings()).toMatchObject([{ kind: 'records', offset, offsetTo: offset + 1 }])
  await world.settled('it is trimmed', Promise.resolve(world.at(await holderOf('trips')).trim('trips/0', offset + 1)))
  expect(await ask(node, 'GET trips')).toEqual(['OK after'])
  await world.pass(1000)
  expect(findings()).toEqual([])
})

test('a stored malformed batch in __cursors blocks no group, even after a failover', async () => {
  const { world, ask, store, holderOf } = await scene()
  await store('__cursors')
  const leader = await holderOf('__cursors')
  const other = world.nodes[leader.id % 3]
  await ask(other, 'PUT trips one', 'PUT trips two')
  expect(await ask(other, 'GET trips')).toEqual(['OK one'])
  world.kill(leader, false)
  expect(await ask(other, 'GET trips')).toEqual(['OK two'])
})

test.each(['trips', '__cursors'])('a stored malformed batch in %s does not prevent a backup', async (topic) => {
  const { world, store } = await scene()
  await store(topic)
  const { machine } = world.program()
  const cluster = new ClusterDestination(machine, [{ host: addressOf(world.nodes[0].host), port: CLIENT_PORT }], 30_000)
  const backup = backupCluster({ machine, cluster, target: '/backup/default', verify: true })
  await world.settled('the backup ends', backup)
  const disk = { fs: machine.fs, lock: () => ({ release() {} }), dateMs: () => 0 }
  const adopted = adopt(disk, { dataDir: '/backup', namespace: 'default', node: 1 })
  expect(adopted.map(({ name }) => name)).toContain(topic)
})
