import fs from 'node:fs'
import https from 'node:https'
import path from 'node:path'
import { text } from 'node:stream/consumers'
import { Kafka, logLevel } from 'kafkajs'
import { expect, onTestFinished, test } from 'vitest'
import { java, kcat } from '../../../../scripts/tools/kafka-clients.mjs'
import { walrus } from '../../../command/test/support/walrus-command.js'
import { run } from '../../../kafka/test/clients/processes.js'
import { reservePort } from '../support/ports.js'
import { temporaryDirectory } from '../support/temporary.js'
import { NodeProcesses } from './node-processes.js'

test('kcat, KafkaJS and Java verify the nodes of a secured cluster, and are limited to the rights of their tokens', async () => {
  const nodes = new NodeProcesses().secured()
  const [first, second, httpPort] = [await reservePort(), await reservePort(), await reservePort()]
  // One node is verified by its address, and the other by a name.
  await nodes.start(1, { flags: ['--kafka-port', `${first}`, '--http-port', `${httpPort}`] })
  await nodes.start(2, { join: 1, flags: ['--kafka-port', `${second}`, '--kafka-advertise', `localhost:${second}`] })
  await nodes.at(1).openTopic('orders', { partitions: 2, codec: 'utf8' })
  expect((await nodes.at(1).whereIs('orders')).holders.sort()).toEqual([1, 2])
  const till = await nodes.token('till', { produce: ['orders'] })
  const billing = await nodes.token('billing', { consume: ['orders'], group: ['billing'] })
  const monitor = await nodes.token('prometheus', { monitor: true })
  const directory = temporaryDirectory()
  const [ca, caFile] = [(await walrus(['secret', 'ca', nodes.secretFile])).stdout, path.join(directory, 'ca.pem')]
  fs.writeFileSync(caFile, ca)
  const broker = `127.0.0.1:${first}`

  const kcatAs = (mechanism: string, user: string, token: string, args: string[], input?: string) => {
    const settings = [
      'security.protocol=SASL_SSL',
      `ssl.ca.location=${caFile}`,
      'ssl.endpoint.identification.algorithm=https',
      'broker.address.family=v4',
      `sasl.mechanism=${mechanism}`,
      `sasl.username=${user}`,
      `sasl.password=${token}`,
    ]
    const all = ['-b', broker, '-t', 'orders', ...settings.flatMap((setting) => ['-X', setting]), ...args]
    return run(kcat(all), onTestFinished, input)
  }
  await kcatAs('PLAIN', 'till', till, ['-P', '-p', '0'], 'tea\n')
  await kcatAs('SCRAM-SHA-256', 'till', till, ['-P', '-p', '1'], 'milk\n')
  await expect(kcatAs('PLAIN', 'billing', billing, ['-P'], 'no\n')).rejects.toThrow('Topic authorization failed')
  await expect(kcatAs('SCRAM-SHA-512', 'till', billing, ['-L', '-m', '2'])).rejects.toThrow('authentication failed')

  const sasl = { mechanism: 'scram-sha-512', username: 'billing', password: billing } as const
  const kafka = new Kafka({ brokers: [broker], ssl: { ca }, sasl, logLevel: logLevel.NOTHING })
  const consumer = kafka.consumer({ groupId: 'billing', maxWaitTimeInMs: 100 })
  onTestFinished(() => consumer.disconnect())
  const values: string[] = []
  await consumer.subscribe({ topic: 'orders', fromBeginning: true })
  await consumer.run({ eachMessage: async ({ message }) => void values.push(String(message.value)) })
  await expect.poll(() => values.toSorted()).toEqual(['milk', 'tea'])
  await consumer.disconnect()
  const admin = kafka.admin({ retry: { retries: 0 } })
  onTestFinished(() => admin.disconnect())
  await admin.connect()
  await expect(admin.deleteTopics({ topics: ['orders'] })).rejects.toThrow('Not authorized to access topics')

  const properties = path.join(directory, 'client.properties')
  const settings = [
    'security.protocol=SASL_SSL',
    'ssl.truststore.type=PEM',
    `ssl.truststore.location=${caFile.replaceAll('\\', '/')}`,
    'sasl.mechanism=SCRAM-SHA-256',
    `sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="billing" password="${billing}";`,
  ]
  fs.writeFileSync(properties, settings.join('\n'))
  const args = ['--bootstrap-server', broker, '--command-config', properties, '--topic', 'orders']
  const { stdout } = await run(java('org.apache.kafka.tools.GetOffsetShell', args), onTestFinished)
  expect(stdout.trim().split(/\s+/)).toEqual(['orders:0:1', 'orders:1:1'])

  const metrics = await new Promise<string>((resolve, reject) => {
    const headers = { authorization: `Bearer ${monitor}` }
    const url = `https://127.0.0.1:${httpPort}/metrics`
    https.get(url, { ca, headers, agent: false }, (response) => resolve(text(response))).on('error', reject)
  })
  expect(metrics).toMatch(/^walrus_kafka_requests_total\{api="Produce"\} [1-9]/m)
  expect(metrics).toMatch(/^walrus_refusals_total\{reason="unauthenticated"\} [1-9]/m)
})
