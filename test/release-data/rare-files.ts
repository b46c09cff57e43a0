// Writes the folders of `rare-files.tar.gz`, which released/rare-files.test.ts describes. Each function can drive an earlier build.

import fs from 'node:fs'
import path from 'node:path'
import { expect, onTestFinished } from 'vitest'
import type * as library from 'walrus-log'
import { NodeProcesses } from '../../packages/cluster/test/nodes/node-processes.js'
import { startWalrus } from '../../packages/command/test/support/walrus-command.js'
import { Bucket } from '../runbook/bucket.js'
import { CENTURY_MS, range, until } from './common.js'

export interface Build extends Pick<typeof library, 'Walrus' | 'Cluster'> {
  commandFile: string
}

const bytesOf = (text: string): Buffer => Buffer.from(text, 'latin1')

/** The files to ingest, each with its flags. */
export const INPUTS: Record<string, [content: Buffer, ...flags: string[]]> = {
  'orders.csv': [Buffer.from('id,city\r\n1,Tromsø\r\n2,"Köln, Deutz"\r\n'), '--key', 'id'],
  'events.ndjson': [Buffer.from('{"n":1}\nbroken\n{"n":2}\n')],
  'stray.log': [Buffer.concat([Buffer.from('café crème\n'), bytesOf('stray \xff\n'), Buffer.from('déjà vu\n')])],
  'stray.csv': [
    Buffer.concat([Buffer.from('id,city\n1,Tromsø\n'), bytesOf('2,\xff\n'), Buffer.from('3,Köln\n')]),
    '--encoding',
    'utf-8',
  ],
  'latin.csv': [bytesOf('id,city\n1,Troms\xf8\n2,K\xf6ln\n'), '--encoding', 'latin1'],
  'wide.log': [Buffer.from('\ufeffTromsø\r\nKöln\r\n', 'utf16le'), '--encoding', 'utf-16le'],
  'damaged.log': [bytesOf('\x93\x8c\x8b\x9e\nstray \xff\n\x91\xe5\x8d\xe3\n'), '--encoding', 'shift_jis'],
}

export async function writeIngested({ commandFile }: Build, folder: string, inputs = INPUTS): Promise<void> {
  fs.mkdirSync(folder)
  for (const [name, [content, ...flags]] of Object.entries(inputs)) {
    fs.writeFileSync(path.join(folder, name), content)
    const words = ['ingest', name, '--dir', 'data', '--topic', name, '--partitions', '1', '--json', ...flags]
    const { stdout, stderr } = await startWalrus(words, { commandFile, cwd: folder }).ended
    expect(stdout, stderr).toContain('"verified":true')
  }
}

export async function writeStubs({ Walrus }: Build, folder: string): Promise<void> {
  const bucket = await new Bucket().listen(onTestFinished)
  const walrus = await Walrus.open(path.join(folder, 'data'), { store: bucket.optionsFor('s3://bucket/shop') })
  onTestFinished(() => walrus.close())
  const cold = await walrus.topic('cold', { codec: 'json', segmentEntries: 10, localRetention: { bytes: 1 } })
  const producer = cold.producer()
  for (const n of range(40)) await producer.append(n)
  await (await walrus.topic('paid', { codec: 'json', durability: 'store' })).producer().append('invoice')
  const first = path.join(folder, 'data/default/cold/0', `${'0'.repeat(20)}.log`)
  await until(() => fs.readFileSync(first).includes('WLSTUB'))
  await walrus.close()
  const objects = Object.fromEntries([...bucket.objects].map(([key, bytes]) => [key, bytes.toString('base64')]))
  fs.writeFileSync(path.join(folder, 'objects.json'), JSON.stringify(objects))
}

export async function writeGap({ Walrus }: Build, folder: string): Promise<void> {
  {
    await using walrus = await Walrus.open(folder)
    const producer = (await walrus.topic('holed', { codec: 'utf8' })).producer()
    for (const n of range(10)) await producer.append(`record ${n}`)
  }
  const file = path.join(folder, 'default/holed/0', `${'0'.repeat(20)}.log`)
  const bytes = fs.readFileSync(file)
  bytes[bytes.indexOf('record 4')] ^= 1
  fs.writeFileSync(file, bytes)
  await using walrus = await Walrus.open(folder, { recovery: 'skip' })
  await (await walrus.topic('holed')).producer().append('record 10')
}

export async function writeTombstones({ Walrus }: Build, folder: string): Promise<void> {
  await using walrus = await Walrus.open(folder)
  const settings = { codec: 'json', cleanup: 'compact', segmentEntries: 5, deleteGraceMs: CENTURY_MS } as const
  const topic = await walrus.topic('prices', settings)
  await topic.append(0, { key: 'deleted' })
  await topic.append(null, { key: 'deleted' })
  for (const n of range(20)) await topic.append(n, { key: `k${n % 2}` })
  await until(() => fs.existsSync(path.join(folder, 'default/prices/0/tombstones.state')))
}

export async function writeClusterBackup({ Cluster, commandFile }: Build, folder: string): Promise<void> {
  const nodes = new NodeProcesses()
  await nodes.startAll(3, { commandFile })
  await using walrus = await Cluster.connect(nodes.addresses(), { timeoutMs: 120_000 })
  const orders = await walrus.topic('orders', { codec: 'json', segmentEntries: 10 })
  const importer = orders.producer({ producerId: 'importer' })
  for (const n of range(25)) await importer.append(n)
  await importer.close()

  const billing = orders.consumer('billing', { checkpoint: 'manual' })
  for await (const { value } of billing) if (value === 11) break
  await billing.commit()
  await billing.close()

  const module = new URL('../released/customer.actor.js', import.meta.url)
  const options = { topic: 'customers', partitions: 2 }
  const customers = await walrus.entities<typeof import('../released/customer.actor.js')>(module, options)
  await customers.get('alice').ask.pay(500)
  await customers.close()
  await walrus.backup(folder)
}
