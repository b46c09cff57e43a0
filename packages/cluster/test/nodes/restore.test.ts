import { cpSync, readdirSync, renameSync } from 'node:fs'
import path from 'node:path'
import type { Topic, Walrus } from '@walrus-log/actors'
import { expect, onTestFinished, test } from 'vitest'
import { restoreTopic } from '#cluster/backup/restore-topic.js'
import { Cluster } from '#cluster/index.js'
import { codeOf, collectWarnings, inject, openShop, valuesOf } from '../../../actors/test/transaction/support.js'
import { type CommandResult, startWalrus } from '../../../command/test/support/walrus-command.js'
import { temporaryDirectory } from '../support/temporary.js'
import { TextConnection } from '../support/text-connection.js'
import { NodeProcesses } from './node-processes.js'

interface OneNode {
  walrus: Walrus
  ask: TextConnection['ask']
  /** Resolves to the command-line flags that select the backup. */
  backUp(): Promise<string[]>
  restore(topic: string, ...flags: string[]): Promise<CommandResult>
}

async function startOne(dataDir?: string): Promise<OneNode> {
  const nodes = new NodeProcesses()
  const place = await nodes.start(1, { dataDir })
  const address = `127.0.0.1:${place.clientPort}`
  const client = new TextConnection(place.clientPort)
  onTestFinished(() => void client.socket.destroy())
  const walrus = await Cluster.connect([address])
  onTestFinished(() => walrus.close())
  return {
    walrus,
    ask: (...requests) => client.ask(...requests),
    async backUp() {
      const [copy, namespace] = [temporaryDirectory(), ['--namespace', 'node-1']]
      expect((await startWalrus(['backup', copy, '--dir', place.dataDir, ...namespace]).ended).code).toBe(0)
      return ['--dir', copy, ...namespace]
    },
    restore: (topic, ...flags) => startWalrus(['restore', topic, ...flags, '--cluster', address]).ended,
  }
}

/** All records, ordered by partition. */
async function recordsOf(topic: Topic): Promise<Record<string, unknown>[]> {
  const records: Record<string, unknown>[] = []
  for (let partition = 0; partition < topic.config.partitions; partition++) {
    for await (const batch of topic.read({ partition })) {
      for (const { offset, key, headers, timestamp, bytes } of batch) {
        const [keyHex, valueHex] = [key, bytes].map((part) => part && Buffer.from(part).toString('hex'))
        records.push({ partition, offset, keyHex, headers, timestamp, valueHex })
      }
    }
  }
  return records
}

const withoutOffsets = (records: Record<string, unknown>[]): unknown[] => records.map(({ offset: _, ...rest }) => rest)

test("a running node's backup can be restored into a new cluster without duplicates, or adopted as its first node", async () => {
  const old = await startOne()
  const entries = Array.from({ length: 2500 }, (_, entry) => `entry ${entry}\nPUT trips nothing`)
  const puts = entries.map((entry) => `PUT trips ${entry}`)
  await old.ask('REGISTER trips', ...puts.slice(0, 7))
  const settings = {
    partitions: 3,
    codec: 'msgpack',
    retention: { bytes: 1e9 },
    compression: 'lz4',
    replicas: 2,
  } as const
  const orders = await old.walrus.topic('orders', settings)
  // The same key goes to two partitions, so a restore cannot partition by key. Opening the named producer uses up an offset.
  const named = orders.producer({ partition: 2, producerId: 'till' })
  await named.append('trimmed', { key: 'a' })
  await named.append({ total: 3 }, { key: 'a', headers: { at: new Date(5), tries: 2 }, timestamp: 1000 })
  await orders.trim({ partition: 2, before: 2 })
  const early = await old.backUp()
  await old.ask(...puts.slice(7))
  await named.append(null, { key: 'a' })
  const plain = orders.producer({ partition: 0 })
  await plain.append(Buffer.alloc(2_000_000, 0xff), { key: 'a' })
  await plain.append(null)
  const billing = orders.consumer('billing')
  for (let count = 0; count < 4;) count += (await billing.read({ wait: true })).length
  await billing.commit()
  await billing.close()
  for (const entry of entries.slice(0, 3)) expect(await old.ask('GET trips')).toEqual([`OK ${entry}`])
  const late = await old.backUp()
  const [tripRecords, orderRecords] = [await recordsOf(await old.walrus.topic('trips')), await recordsOf(orders)]

  const { walrus, ask, restore } = await startOne()
  expect(await restore('trips', ...early)).toMatchObject({ code: 0, stdout: '7 records of trips restored\n' })
  const rest = await restore('trips', ...late)
  expect(rest).toMatchObject({ code: 0, stdout: '2,493 records of trips restored, after 7 already present\n' })
  expect((await restore('trips', ...early, '--json')).stdout).toBe('{"topic":"trips","restored":0,"there":2500}\n')
  expect(await recordsOf(await walrus.topic('trips'))).toEqual(tripRecords)
  expect(await ask('GET trips')).toEqual([`OK ${entries[0]}`])

  const spoiled = await walrus.topic('orders', settings)
  await spoiled.producer({ partition: 2 }).append('foreign')
  const refused = await restore('orders', ...late)
  expect(refused).toMatchObject({
    code: 2,
    stderr: expect.stringMatching(/TOPIC_MISMATCH.*records or offsets that differ.*partition 2/),
  })
  expect((await spoiled.stats()).partitions.map(({ next }) => next)).toEqual([0, 0, 1])
  await walrus.deleteTopic('orders')
  for (const backup of [early, late]) expect(await restore('orders', ...backup)).toMatchObject({ code: 0 })
  const restored = await walrus.topic('orders')
  expect(restored.config).toMatchObject(settings)
  expect(withoutOffsets(await recordsOf(restored))).toEqual(withoutOffsets(orderRecords))

  // Give the adopted node the id of the node that served the old cluster's last GET.
  renameSync(path.join(late[1], 'node-1'), path.join(late[1], 'node-2'))
  expect(await startWalrus(['cluster', 'adopt', '--dir', late[1], '--namespace', 'node-2']).ended).toMatchObject({
    code: 0,
  })
  expect(readdirSync(late[1])).toEqual(['node-1'])
  const adopted = await startOne(late[1])
  const kept = await adopted.walrus.topic('orders')
  expect(kept.config).toEqual(orders.config)
  expect(await recordsOf(kept)).toEqual(orderRecords)
  expect((await kept.stats()).groups).toMatchObject([{ group: 'billing', lag: 0 }])
  const again = kept.producer({ partition: 2, producerId: 'till' })
  await again.ready()
  expect(again.lastSequence).toBe(2)
  for (const entry of entries.slice(3, 7)) expect(await adopted.ask('GET trips')).toEqual([`OK ${entry}`])
})

test('a restore fails if a second restore runs concurrently', { tags: 'deep' }, async () => {
  const { walrus } = await startOne()
  const source = await walrus.topic('source', { codec: 'utf8' })
  await source.producer().appendBatch(['a', 'b', 'c'])
  const { signal } = new AbortController()
  const backup = { name: 'copy', config: { ...source.config, name: 'copy' }, offsets: () => source.offsets() }
  const plain = { ...backup, read: source.read.bind(source) }
  // The second restore runs after the first has found the topic empty.
  async function* read(options: { partition: number; from?: number }) {
    if (options.from !== undefined) await restoreTopic(plain, walrus, signal)
    yield* source.read(options)
  }
  const overtaken = { ...backup, read } as unknown as typeof plain
  await expect(restoreTopic(overtaken, walrus, signal)).rejects.toThrow('another writer, such as a second restore')
})

test('a topic with settings from Kafka clients can be restored', { tags: 'deep' }, async () => {
  const { walrus } = await startOne()
  const source = await walrus.topic('source', { codec: 'utf8' })
  await source.producer().appendBatch(['a', 'b'])
  const config = { ...source.config, name: 'copy', kafka: { 'max.message.bytes': '2000000' } }
  const backup = { name: 'copy', config, offsets: () => source.offsets(), read: source.read.bind(source) }
  expect(await restoreTopic(backup, walrus, new AbortController().signal)).toEqual({ restored: 2, there: 0 })
})

test('a committed transaction that a log has not applied is completed by an adoption, and restored once the log has been opened', {
  tags: 'deep',
}, async () => {
  const [directory, copy] = [temporaryDirectory(), temporaryDirectory()]
  collectWarnings()
  const host = await openShop(directory)
  await host.commit(0)
  inject(directory, { topic: 'invoices', call: 'write', action: 'ENOSPC' })
  expect(await codeOf(host.commit(1))).toBe('UNKNOWN_OUTCOME')
  await host.walrus.close()
  inject(directory)
  cpSync(directory, copy, { recursive: true })

  expect(await startWalrus(['cluster', 'adopt', '--dir', directory]).ended).toMatchObject({ code: 0 })
  const { walrus, restore } = await startOne(directory)
  const invoices = await walrus.topic<number>('invoices')
  await expect.poll(() => valuesOf(invoices)).toEqual([0, 1])
  const audit = await walrus.topic<number>('audit')
  await walrus.transaction((tx) => [invoices, audit].map((topic) => tx.append(topic, 2)))
  expect([await valuesOf(invoices), await valuesOf(audit)]).toEqual([
    [0, 1, 2],
    [0, 1, 2],
  ])

  await walrus.deleteTopic('invoices')
  expect((await restore('invoices', '--dir', copy)).stdout).toBe('1 record of invoices restored\n')
  await (await openShop(copy)).walrus.close()
  expect((await restore('invoices', '--dir', copy)).stdout).toMatch(/^1 record of invoices restored, after 1/)
  expect(await valuesOf(await walrus.topic('invoices'))).toEqual([0, 1])
})
