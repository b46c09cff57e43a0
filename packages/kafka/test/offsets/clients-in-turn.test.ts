import kafkajs from 'kafkajs'
import { describe, expect, test } from 'vitest'
import { kcat } from '../../../../scripts/tools/kafka-clients.mjs'
import { atSuiteEnd, clusterHost, embeddedHost } from '../clients/hosts.js'
import { run } from '../clients/processes.js'

const PARTITIONS = [0, 1]

describe.each([
  ['an embedded log', embeddedHost],
  ['three nodes', clusterHost],
])('on %s', (_kind, hostOf) => {
  const atEnd = atSuiteEnd()
  const host = hostOf(atEnd)

  test('a native consumer, KafkaJS and kcat can take turns in one group without losing its offsets', async () => {
    const { walrus, address } = await host.server()
    const topic = await walrus.topic<string>('jobs', { codec: 'utf8', partitions: PARTITIONS.length })
    const kafka = new kafkajs.Kafka({ brokers: [address], logLevel: kafkajs.logLevel.NOTHING })

    async function natively(): Promise<string[]> {
      await using consumer = topic.consumer('workers')
      const values: string[] = []
      while (values.length < PARTITIONS.length) values.push(...(await consumer.read()).map(({ value }) => value!))
      await consumer.commit()
      return values
    }

    async function withKafkaJs(): Promise<string[]> {
      const consumer = kafka.consumer({ groupId: 'workers', maxWaitTimeInMs: 100 })
      atEnd(() => consumer.disconnect())
      const values: string[] = []
      await consumer.subscribe({ topic: 'jobs', fromBeginning: true })
      await consumer.run({ eachMessage: async ({ message }) => void values.push(String(message.value)) })
      await expect.poll(() => topic.describeGroup('workers')).toMatchObject({ members: [{ partitions: PARTITIONS }] })
      await expect.poll(() => values.length).toBeGreaterThanOrEqual(PARTITIONS.length)
      await expect(topic.consumer('workers').read()).rejects.toMatchObject({ code: 'GROUP_ACTIVE' })
      await consumer.disconnect()
      return values
    }

    async function withKcat(): Promise<string[]> {
      const args = ['-b', address, '-X', 'auto.offset.reset=earliest', '-e', '-G', 'workers', 'jobs']
      return (await run(kcat(args), atEnd)).stdout.trim().split('\n')
    }

    for (const [turn, consume] of [
      natively,
      withKafkaJs,
      withKcat,
      natively,
      withKcat,
      withKafkaJs,
      natively,
    ].entries()) {
      const values = PARTITIONS.map((partition) => `turn ${turn}, partition ${partition}`)
      for (const partition of PARTITIONS) await topic.producer({ partition }).append(values[partition])
      // In a cluster, this leaves an offset without a record at the end of each partition.
      await topic.producer({ producerId: `turn-${turn}` }).ready()
      expect((await consume()).sort()).toEqual(values)
    }
  })
})
