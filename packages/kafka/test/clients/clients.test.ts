import { fileURLToPath } from 'node:url'
import { describe } from 'vitest'
import { type Command, franzGo, java, python } from '../../../../scripts/tools/kafka-clients.mjs'
import type { Client, Compression, GroupProtocol } from './client.js'
import { atSuiteEnd, clusterHost, embeddedHost, type Host, lazy } from './hosts.js'
import {
  connectTests,
  consoleToolTests,
  type Jvm,
  javaProducerTests,
  mirrorMakerTests,
  streamsTests,
} from './java-tests.js'
import { openKafkaJs } from './kafkajs.js'
import { kcatTests } from './kcat-tests.js'
import { type Library, libraryTests } from './library-tests.js'
import { openPlatformatic } from './platformatic.js'
import { methodsOf, start } from './processes.js'

// Runs real clients and tools against an embedded log and a cluster. The tests are in one file so that they share the servers, and one JVM
// per server. They run concurrently, because with default settings they mostly wait for the next heartbeat or commit.

const atEnd = atSuiteEnd()
const compressions: Compression[] = ['none', 'gzip', 'snappy', 'lz4', 'zstd']
const protocols: GroupProtocol[] = ['classic', 'consumer']

function clientsOf(host: Host): { host: Host; jvm(): Promise<Jvm>; libraries: Library[] } {
  const opened = <Value>(open: (address: string) => Value | Promise<Value>) =>
    lazy(async () => open((await host.server()).address))
  const childClient = <Methods extends Client>(command: (address: string) => Command) =>
    opened((address) => methodsOf<Methods>(start(command(address), atEnd)))
  const jvm = childClient<Jvm>((address) => java('Calls', [address]))
  const script = fileURLToPath(new URL('./python/client.py', import.meta.url))
  const libraries: Library[] = [
    {
      name: 'KafkaJS',
      compressions: ['none', 'gzip'],
      protocols: ['classic'],
      client: opened((address) => openKafkaJs(address, atEnd)),
    },
    {
      name: '@platformatic/kafka',
      compressions,
      protocols,
      client: opened((address) => openPlatformatic(address, atEnd)),
    },
    { name: 'confluent-kafka', compressions, protocols, client: childClient((address) => python([script, address])) },
    { name: 'franz-go', compressions, protocols, client: childClient((address) => franzGo([address])) },
    { name: 'Java', compressions, protocols, client: jvm },
  ]
  return { host, jvm, libraries }
}

const sides = [embeddedHost(atEnd), clusterHost(atEnd)].map(clientsOf)

for (const { host, jvm, libraries } of sides) {
  describe.concurrent(`on ${host.kind}`, () => {
    describe('kcat', () => kcatTests(host, atEnd))
    for (const library of libraries) describe(library.name, () => libraryTests(host, library))
    describe("Java's default producer", () => javaProducerTests(jvm))
    describe("Kafka's console tools", () => consoleToolTests(host, jvm, atEnd))
    describe('Kafka Streams', () => streamsTests(jvm, atEnd))
    describe('Kafka Connect', () => connectTests(host, atEnd))
  })
}

describe('MirrorMaker 2', () =>
  mirrorMakerTests(
    sides.map(({ host, jvm }) => ({ host, client: jvm })),
    atEnd,
  ))
