import { beforeAll, expect, it } from 'vitest'
import { startKafkaBroker } from '../../../../scripts/tools/kafka-broker.mjs'
import { atSuiteEnd, embeddedHost } from '../clients/hosts.js'
import { Broker } from './broker.js'
import { GROUP_STORIES } from './group-stories.js'
import { KNOWN_DIFFERENCES } from './known-differences.js'
import { RECORD_STORIES } from './record-stories.js'
import { TOPIC_STORIES } from './topic-stories.js'

// `npm run suite kafka-compare`. Each story sends the same requests to Apache Kafka and to an embedded listener, and compares every field.

const atEnd = atSuiteEnd()
const ports: number[] = []

beforeAll(async () => {
  // Without these settings, Kafka delivers a KIP-848 assignment in an unpredictable later heartbeat.
  const settings = { 'group.consumer.assignment.interval.ms': 0, 'group.consumer.assignor.offload.enable': false }
  const kafka = await startKafkaBroker({ settings })
  atEnd(kafka.stop)
  const { address } = await embeddedHost(atEnd).server()
  ports.push(kafka.port, Number(address.split(':')[1]))
  for (const port of ports) await answersTo((broker) => broker.awaitStart(), port)
})

async function answersTo(story: (broker: Broker) => Promise<void>, port: number): Promise<Map<string, string>> {
  const broker = new Broker(port)
  await story(broker).finally(() => broker.close())
  return broker.answers
}

it.each(Object.entries({ ...TOPIC_STORIES, ...RECORD_STORIES, ...GROUP_STORIES }))(
  "responses match Apache Kafka's: %s",
  async (name, story) => {
    const [kafka, ours] = [await answersTo(story, ports[0]), await answersTo(story, ports[1])]
    const differences = [...new Set([...kafka.keys(), ...ours.keys()])]
      .filter((path) => kafka.get(path) !== ours.get(path))
      .map((path) => `${path} = ${kafka.get(path) ?? 'absent'} | ${ours.get(path) ?? 'absent'}`)
    const known = (KNOWN_DIFFERENCES[name] ?? []).map(([pattern]) => pattern)
    expect(kafka.size).toBeGreaterThan(50)
    expect({
      "Kafka's answer | ours": differences.filter((line) => !known.some((pattern) => pattern.test(line))),
      'no longer different': known.filter((pattern) => !differences.some((line) => pattern.test(line))),
    }).toEqual({ "Kafka's answer | ours": [], 'no longer different': [] })
  },
)
