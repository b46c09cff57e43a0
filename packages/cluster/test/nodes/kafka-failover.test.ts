import fs from 'node:fs'
import path from 'node:path'
import { createInterface } from 'node:readline'
import { CURSOR_TOPIC } from '@walrus-log/core'
import { expect, onTestFailed, onTestFinished, test } from 'vitest'
import { Cluster } from '#cluster/index.js'
import { java } from '../../../../scripts/tools/kafka-clients.mjs'
import { start } from '../../../kafka/test/clients/processes.js'
import { reservePort } from '../support/ports.js'
import { temporaryDirectory } from '../support/temporary.js'
import { NodeProcesses, until } from './node-processes.js'

const TOPIC = 'orders'
const PARTITIONS = 3
/** Records per partition between two faults. */
const STEP_RECORDS = 100

/** A line of the tools' output. */
interface Report {
  name: string
  partition: number
  offset: number
  value: string
}

/** Runs one of Kafka's tools, and collects the values that it reports, by partition and offset. */
function verifiable(tool: string, reportName: string, settings: Record<string, unknown>, args: string[]) {
  const file = path.join(temporaryDirectory(), 'client.properties')
  const lines = Object.entries(settings).map(([key, value]) => `${key}=${value}\n`)
  fs.writeFileSync(file, lines.join(''))
  const command = java(`org.apache.kafka.tools.${tool}`, ['--topic', TOPIC, '--command-config', file, ...args])
  const running = start(command, onTestFinished)
  onTestFailed(() => console.error(`${tool}:\n${running.output.stderr.slice(-4000)}`))
  const values = Array.from({ length: PARTITIONS }, (): string[] => [])
  const faults: string[] = []
  createInterface({ input: running.child.stdout }).on('line', (line) => {
    const { name, partition, offset, value } = JSON.parse(line) as Report
    if (name === 'producer_send_error') faults.push(line)
    if (name !== reportName) return
    // After a rebalance a consumer may receive records again, but must not skip any.
    if (offset > values[partition].length || (values[partition][offset] ?? value) !== value) faults.push(line)
    values[partition][offset] = value
  })
  return { ...running, values, faults }
}

test("Kafka's verifiable producer and consumer see no lost, repeated or reordered records while leases move and nodes are killed", async () => {
  const nodes = new NodeProcesses()
  const ports = [await reservePort(), await reservePort(), await reservePort()]
  const startNode = (id: number, join?: number) =>
    nodes.start(id, { flags: ['--kafka-port', String(ports[id - 1])], ...(join && { join }) })
  await startNode(1)
  await Promise.all([startNode(2, 1), startNode(3, 1)])
  await nodes.at(1).openTopic(TOPIC, { partitions: PARTITIONS, codec: 'utf8' })

  const servers = ['--bootstrap-server', ports.map((port) => `127.0.0.1:${port}`).join()]
  const quiet = { 'enable.metrics.push': false }
  const producer = verifiable(
    'VerifiableProducer',
    'producer_send_success',
    // Enable retries, which the tool turns off by default. Small batches keep several requests in flight.
    { ...quiet, 'enable.idempotence': true, retries: 1_000_000, 'batch.size': 256 },
    [...servers, '--throughput', '300', '--repeating-keys', '60'],
  )
  const consumer = verifiable('VerifiableConsumer', 'record_data', quiet, [
    ...servers,
    '--group-id',
    'billing',
    '--verbose',
  ])
  const progress = (what: string): Promise<boolean> => {
    const wanted = producer.values.map(({ length }) => length + STEP_RECORDS)
    return until(`records flow ${what}`, async () => consumer.values.every(({ length }, at) => length >= wanted[at]))
  }
  const restart = async (id: number): Promise<void> => {
    await startNode(id)
    await until(`node ${id} has caught up`, async () =>
      (await nodes.status(id)).nodes.every(({ state }) => state === 'up'),
    )
  }
  const leaderOf = async (topic: string): Promise<number> => (await nodes.at(1).whereIs(topic)).holders[0]
  await progress('at first')
  for (const [what, topic, fault] of [
    ['after a handover', TOPIC, 'stop'],
    ['without the leader', TOPIC, 'kill'],
    ['without the coordinator', CURSOR_TOPIC, 'kill'],
  ] as const) {
    const id = await leaderOf(topic)
    await nodes[fault](id)
    await progress(what)
    await restart(id)
  }
  await progress('at last')
  producer.child.kill('SIGTERM')
  await producer.ended
  const counts = producer.values.map(({ length }) => length)
  await until('all is consumed', async () => consumer.values.every(({ length }, at) => length >= counts[at]))

  expect([...producer.faults, ...consumer.faults]).toEqual([])
  expect(consumer.values).toEqual(producer.values)
  const numbers = producer.values.map((values) => values.map(Number))
  for (const each of numbers) expect(each).toEqual(each.toSorted((one, other) => one - other))
  expect(numbers.flat().sort((one, other) => one - other)).toEqual(numbers.flat().map((_, index) => index))
  const walrus = await Cluster.connect(nodes.addresses())
  onTestFinished(() => walrus.close())
  const stored = Array.from({ length: PARTITIONS }, (): unknown[] => [])
  for await (const batch of (await walrus.topic(TOPIC)).read())
    for (const { partition, offset, value } of batch) stored[partition][offset] = value
  expect(stored).toEqual(producer.values)
})
