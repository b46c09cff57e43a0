import fs from 'node:fs'
import path from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { Cluster, type Topic, Walrus } from 'walrus-log'
import { NodeProcesses } from '../../packages/cluster/test/nodes/node-processes.js'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { walrusProcess } from '../../packages/command/test/support/walrus-command.js'

// Exercises each part of the product once, with real files, threads and processes.

async function open(directory: string): Promise<Walrus> {
  const walrus = await Walrus.open(directory)
  onTestFinished(() => walrus.close())
  return walrus
}

async function valuesOf(topic: Topic): Promise<unknown[]> {
  const values: unknown[] = []
  for await (const batch of topic.read()) for (const { value } of batch) values.push(value)
  return values
}

const numbers = (count: number): number[] => Array.from({ length: count }, (_, number) => number)

test('a log keeps its records across segments and a restart', async () => {
  const directory = temporaryDirectory()
  const first = await open(directory)
  const producer = (await first.topic('trips', { codec: 'json', segmentEntries: 10 })).producer()
  for (const number of numbers(25)) expect((await producer.append(number)).offset).toBe(number)
  await first.close()
  expect(await valuesOf(await (await open(directory)).topic('trips'))).toEqual(numbers(25))
})

test('a consumer group resumes after its last commit', async () => {
  const topic = await (await open(temporaryDirectory())).topic<number>('jobs', { codec: 'json' })
  const handled: number[] = []
  for (const jobs of [numbers(5), [5, 6]]) {
    await topic.producer().appendBatch(jobs)
    await topic.consumer('workers', { follow: false }).each(({ value }) => void handled.push(value!))
  }
  expect(handled).toEqual(numbers(7))
})

test('an entity keeps its state across a restart, and deduplicates messages by id', async () => {
  const directory = temporaryDirectory()
  const url = new URL('../released/customer.actor.js', import.meta.url)
  for (const balance of [11, 12]) {
    const walrus = await open(directory)
    const customers = await walrus.entities<typeof import('../released/customer.actor.js')>(url, { topic: 'customers' })
    const { ask } = customers.get('ada')
    expect(await ask.with({ id: 'first', timeoutMs: 120_000 }).pay(10)).toBe(10)
    expect(await ask.with({ timeoutMs: 120_000 }).pay(1)).toBe(balance)
    await walrus.close()
  }
})

test('the walrus command ingests a file, reads it back and verifies the log', async () => {
  const directory = temporaryDirectory()
  const file = path.join(directory, 'trips.ndjson')
  const lines = '{"km":1}\n{"km":2}\n'
  fs.writeFileSync(file, lines)
  const run = (...words: string[]) => walrusProcess([...words, '--dir', path.join(directory, 'data')])
  expect(await run('ingest', file, '--topic', 'trips', '--partitions', '1')).toMatchObject({ code: 0 })
  expect(await run('read', 'trips', '--values')).toMatchObject({ code: 0, stdout: lines })
  expect(await run('verify')).toMatchObject({ code: 0 })
})

test('three nodes keep every record once and in order when the leader is killed', async () => {
  const nodes = new NodeProcesses()
  await nodes.startAll(3)
  const addresses = nodes.addresses()
  const walrus = await Cluster.connect(addresses, { timeoutMs: 120_000 })
  onTestFinished(() => walrus.close())
  const topic = await walrus.topic('trips', { codec: 'json' })
  const waited = await walrusProcess(['cluster', 'wait', '--cluster', addresses[0], '--timeout', '120'])
  expect(waited).toMatchObject({ code: 0 })
  const producer = topic.producer()
  for (const number of numbers(20)) {
    if (number === 10) await nodes.kill(await nodes.holderOf('trips'))
    await producer.append(number)
  }
  expect(await valuesOf(topic)).toEqual(numbers(20))
})
