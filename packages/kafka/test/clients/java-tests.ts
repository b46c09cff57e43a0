import fs from 'node:fs'
import path from 'node:path'
import { it } from 'vitest'
import { java } from '../../../../scripts/tools/kafka-clients.mjs'
import { until } from '../../../cluster/test/nodes/node-processes.js'
import { reservePort } from '../../../cluster/test/support/ports.js'
import { type AtEnd, temporaryDirectory } from '../../../cluster/test/support/temporary.js'
import type { Client } from './client.js'
import type { Host } from './hosts.js'
import { consume, createTopic, produce, recordsFrom, stored } from './library-tests.js'
import { type Running, start } from './processes.js'

/** The methods of java/Calls.java. */
export interface Jvm extends Client {
  /** Reuses one producer with default settings per topic name. Resolves to the offset. */
  send(call: { topic: string; value: string }): Promise<number>
  runTool(call: { tool: string; args: string[]; input: string }): Promise<string>
  startWordCount(call: { application: string; from: string; to: string; stateDir: string }): Promise<void>
  stopWordCount(call: object): Promise<void>
}

/** The main classes of the scripts in Kafka's `bin` folder. */
const TOOLS: Record<string, string> = {
  'kafka-broker-api-versions': 'org.apache.kafka.tools.BrokerApiVersionsCommand',
  'kafka-configs': 'org.apache.kafka.tools.ConfigCommand',
  'kafka-console-consumer': 'org.apache.kafka.tools.consumer.ConsoleConsumer',
  'kafka-console-producer': 'org.apache.kafka.tools.ConsoleProducer',
  'kafka-consumer-groups': 'org.apache.kafka.tools.consumer.group.ConsumerGroupCommand',
  'kafka-cluster': 'org.apache.kafka.tools.ClusterTool',
  'kafka-delete-records': 'org.apache.kafka.tools.DeleteRecordsCommand',
  'kafka-get-offsets': 'org.apache.kafka.tools.GetOffsetShell',
  'kafka-groups': 'org.apache.kafka.tools.GroupsCommand',
  'kafka-log-dirs': 'org.apache.kafka.tools.LogDirsCommand',
  'kafka-topics': 'org.apache.kafka.tools.TopicCommand',
}

export function javaProducerTests(jvm: () => Promise<Jvm>): void {
  it('keeps producing after its topic is deleted and recreated', async ({ expect }) => {
    const client = await jvm()
    const topic = 'java-recreated'
    const sendTwo = async () => [await client.send({ topic, value: 'one' }), await client.send({ topic, value: 'two' })]
    await createTopic(client, topic, 1)
    expect(await sendTwo()).toEqual([0, 1])
    await client.deleteTopic({ topic })
    // The producer's own Metadata request may auto-create the topic first.
    await createTopic(client, topic, 1).catch((error) => expect(String(error)).toMatch(/TopicExists/))
    expect(await sendTwo()).toEqual([0, 1])
  })
}

export function consoleToolTests(host: Host, jvm: () => Promise<Jvm>, atEnd: AtEnd): void {
  async function tool(line: string, { input = '', file = undefined as string | undefined } = {}): Promise<string> {
    const [name, ...words] = line.split(' ')
    const args = [...words, ...(file === undefined ? [] : [file]), '--bootstrap-server', (await host.server()).address]
    return (await jvm()).runTool({ tool: TOOLS[name], args, input })
  }

  it('can describe the cluster and administer a topic', async ({ expect }) => {
    expect(await tool('kafka-cluster cluster-id')).toMatch(/^Cluster ID: \S+/)
    expect((await tool('kafka-broker-api-versions')).match(/Produce\(0\): \d+ to/g)).toHaveLength(host.brokers)
    const create = 'kafka-topics --create --topic tools-admin --partitions 2 --config retention.ms=60000'
    expect(await tool(create)).toContain('Created topic tools-admin')
    await expect.poll(() => tool('kafka-topics --list')).toContain('tools-admin')
    await tool('kafka-topics --alter --topic tools-admin --partitions 3')
    await expect
      .poll(() => tool('kafka-topics --describe --topic tools-admin'))
      .toMatch(/PartitionCount: 3.*retention.ms=60000.*Partition: 2\tLeader: \d/s)
    await expect
      .poll(() => tool('kafka-topics --describe --topic tools-admin --partition-size-limit-per-response 2'))
      .toMatch(/Partition: 0.*Partition: 1.*Partition: 2/s)
    await expect
      .poll(() => tool('kafka-log-dirs --describe --topic-list tools-admin'))
      .toMatch(/"partition":"tools-admin-2","size":\d+/)
    await tool('kafka-configs --alter --topic tools-admin --add-config max.message.bytes=4096')
    await expect.poll(() => tool('kafka-configs --describe --topic tools-admin')).toContain('max.message.bytes=4096')
    await tool('kafka-topics --delete --topic tools-admin')
    await expect.poll(() => tool('kafka-topics --list')).not.toContain('tools-admin')
  })

  it('can produce, consume, administer a group and delete records', async ({ expect }) => {
    const read = (count: number) =>
      tool(`kafka-console-consumer --topic tools --group tools-group --from-beginning --max-messages ${count}`)
    await tool('kafka-console-producer --topic tools', { input: 'one\ntwo\nthree\n' })
    expect(await tool('kafka-get-offsets --topic tools')).toBe('tools:0:3\n')
    expect(await read(2)).toBe('one\ntwo\n')
    expect(await tool('kafka-groups --list')).toMatch(/tools-group +Classic +consumer/)
    expect(await tool('kafka-consumer-groups --describe --group tools-group')).toMatch(
      /tools-group +tools +0 +2 +3 +1 /,
    )
    await tool('kafka-consumer-groups --reset-offsets --group tools-group --topic tools --shift-by -1 --execute')
    expect(await read(2)).toBe('two\nthree\n')
    expect(await tool('kafka-consumer-groups --delete-offsets --group tools-group --topic tools')).toContain(
      'Successful',
    )
    expect(await read(1)).toBe('one\n')
    expect(await tool('kafka-consumer-groups --delete --group tools-group')).toContain('was successful')
    expect(await tool('kafka-consumer-groups --list')).not.toContain('tools-group')

    const file = path.join(temporaryDirectory(atEnd), 'offsets.json')
    fs.writeFileSync(file, JSON.stringify({ version: 1, partitions: [{ topic: 'tools', partition: 0, offset: 2 }] }))
    expect(await tool('kafka-delete-records --offset-json-file', { file })).toMatch(/tools-0\s+low_watermark: 2/)
    expect(await read(1)).toBe('three\n')
  })
}

export function streamsTests(jvm: () => Promise<Jvm>, atEnd: AtEnd): void {
  it('counts words, and restores its counts from the changelog', async ({ expect }) => {
    const client = await jvm()
    const [from, to] = ['streams-lines', 'streams-counts']
    await createTopic(client, from, 2)
    await createTopic(client, to, 1)
    await client.join({ member: to, group: to, topic: to, protocol: 'classic' })
    const counts = async () =>
      Object.fromEntries((await client.progress({ member: to })).records.map(({ key, value }) => [key, value]))
    for (const [partition, line, expected] of [
      [0, 'to be or not to be', { to: '2', be: '2', or: '1', not: '1' }],
      [1, 'to do', { to: '3', be: '2', or: '1', not: '1', do: '1' }],
    ] as const) {
      await produce(client, from, partition, [{ ...recordsFrom(0, 1)[0], value: line }])
      await client.startWordCount({ application: 'word-count', from, to, stateDir: temporaryDirectory(atEnd) })
      await expect.poll(counts).toEqual(expected)
      await client.stopWordCount({})
    }
  })
}

/** Starts one of Kafka's server programs in a temporary directory. */
function startWith(mainClass: string, settings: Record<string, string | number>, atEnd: AtEnd): Running {
  const directory = temporaryDirectory(atEnd)
  // By default each start scans all jars for plugins, which takes longer than the rest of the test.
  const lines = Object.entries({ ...settings, 'plugin.discovery': 'service_load' }).map((pair) => `${pair.join('=')}\n`)
  fs.writeFileSync(path.join(directory, 'settings.properties'), lines.join(''))
  return start(java(mainClass, ['settings.properties']), atEnd, directory)
}

const errorsOf = ({ output }: Running): string[] =>
  output.stderr.split('\n').filter((line) => line.includes('] ERROR '))

/** Sets the replication factor of Connect's and MirrorMaker's internal topics. The default of 3 would fail on a single Kafka broker too. */
const replicasOf = (count: number, ...topics: string[]) =>
  Object.fromEntries(topics.map((topic) => [`${topic}.replication.factor`, count]))

export function connectTests(host: Host, atEnd: AtEnd): void {
  it('copies a file through a topic in distributed mode', async ({ expect, onTestFailed }) => {
    const url = `http://127.0.0.1:${await reservePort()}`
    const worker = startWith(
      'org.apache.kafka.connect.cli.ConnectDistributed',
      {
        'bootstrap.servers': (await host.server()).address,
        listeners: url,
        'group.id': 'connect',
        'key.converter': 'org.apache.kafka.connect.json.JsonConverter',
        'value.converter': 'org.apache.kafka.connect.json.JsonConverter',
        'config.storage.topic': 'connect-configs',
        'offset.storage.topic': 'connect-offsets',
        'status.storage.topic': 'connect-status',
        // Offsets are stored once a minute by default.
        'offset.flush.interval.ms': 500,
        ...replicasOf(host.brokers, 'config.storage', 'offset.storage', 'status.storage'),
      },
      atEnd,
    )
    onTestFailed(() => console.error(worker.output.stderr))
    const directory = temporaryDirectory(atEnd)
    const [source, sink] = ['source', 'sink'].map((name) => path.join(directory, name))
    fs.writeFileSync(source, 'one\ntwo\n')
    fs.writeFileSync(sink, '')
    await until('Connect is ready', async () => (await fetch(`${url}/health`)).ok)
    for (const [name, config] of Object.entries({
      source: { 'connector.class': 'FileStreamSource', file: source, topic: 'connect-lines' },
      sink: { 'connector.class': 'FileStreamSink', file: sink, topics: 'connect-lines' },
    })) {
      const request = { method: 'PUT', headers: { 'content-type': 'application/json' }, body: JSON.stringify(config) }
      // Retry, because a Connect worker refuses changes while its group is rebalancing.
      await until(`${name} is created`, async () => (await fetch(`${url}/connectors/${name}/config`, request)).ok)
    }
    await expect.poll(() => fs.readFileSync(sink, 'utf8')).toBe('one\ntwo\n')
    fs.appendFileSync(source, 'three\n')
    await expect.poll(() => fs.readFileSync(sink, 'utf8')).toBe('one\ntwo\nthree\n')
    const offsetOf = async (name: string) =>
      ((await (await fetch(`${url}/connectors/${name}/offsets`)).json()) as { offsets: { offset: object }[] })
        .offsets[0]?.offset
    await expect.poll(() => offsetOf('source'), { interval: 500 }).toEqual({ position: 14 })
    await expect.poll(() => offsetOf('sink'), { interval: 500 }).toEqual({ kafka_offset: 3 })
    worker.child.kill('SIGKILL')
    expect(errorsOf(worker)).toEqual([])
  })
}

/** One MirrorMaker copies in both directions, so that each host is a source and a target. */
export function mirrorMakerTests(sides: { host: Host; client(): Promise<Client> }[], atEnd: AtEnd): void {
  it("copies records, topic settings and a group's offset in both directions", async ({ expect, onTestFailed }) => {
    const names = ['a', 'b']
    const clients = await Promise.all(sides.map(({ client }) => client()))
    for (const [index, client] of clients.entries()) {
      await createTopic(client, 'mirrored', 1)
      await produce(client, 'mirrored', 0, recordsFrom(0, 10 + index))
      await client.setOffset({ group: 'mirrored', topic: 'mirrored', partition: 0, offset: 1 })
    }
    const mirror = startWith(
      'org.apache.kafka.connect.mirror.MirrorMaker',
      {
        clusters: names.join(),
        'a.bootstrap.servers': (await sides[0].host.server()).address,
        'b.bootstrap.servers': (await sides[1].host.server()).address,
        'a->b.enabled': 'true',
        'b->a.enabled': 'true',
        topics: 'mirrored',
        groups: 'mirrored',
        'sync.group.offsets.enabled': 'true',
        // Both intervals default to one minute.
        'sync.group.offsets.interval.seconds': 1,
        'emit.checkpoints.interval.seconds': 1,
        'replication.factor': 1,
        ...replicasOf(1, 'config.storage', 'offset.storage', 'status.storage'),
        ...replicasOf(1, 'checkpoints.topic', 'heartbeats.topic', 'offset-syncs.topic'),
      },
      atEnd,
    )
    onTestFailed(() => console.error(mirror.output.stderr))
    for (const [index, name] of names.entries()) {
      const [target, topic] = [clients[1 - index], `${name}.mirrored`]
      await expect.poll(() => target.listTopics({}), { interval: 500 }).toContain(topic)
      expect(await consume(target, topic, topic, 10 + index)).toEqual(stored(0, 0, 10 + index))
      await expect.poll(() => target.describeTopic({ topic })).toEqual({ partitions: 1, retentionMs: 86_400_000 })
      await expect.poll(() => target.committed({ group: 'mirrored', topic }), { interval: 500 }).toEqual({ 0: 1 })
    }
    mirror.child.kill('SIGKILL')
    expect(errorsOf(mirror)).toEqual([])
  })
}
