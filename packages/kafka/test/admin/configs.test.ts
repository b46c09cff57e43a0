import { expect, test } from 'vitest'
import { errorName, KafkaClient } from '../support/client.js'
import { configsOf, Rig, TOPIC_RESOURCE, type Values } from './rig.js'

const rig = new Rig()
const LONG_MAX = '9223372036854775807'
let count = 0

async function created(values: Values = {}): Promise<string> {
  const name = `topic-${count++}`
  expect(await rig.create(name, values)).toMatchObject({ error: 'NONE', errorMessage: null })
  return name
}

test.each<[string, Values, object]>([
  ["Connect's topics", { 'cleanup.policy': 'compact' }, { cleanup: 'compact' }],
  [
    "Streams' repartition topics",
    {
      'cleanup.policy': 'delete',
      'segment.bytes': '52428800',
      'retention.ms': '-1',
      'message.timestamp.type': 'CreateTime',
    },
    { segmentBytes: 52_428_800 },
  ],
  [
    "Streams' windowed changelogs",
    { 'cleanup.policy': 'compact,delete', 'retention.ms': '172800000' },
    { cleanup: 'compact', retention: { ms: 172_800_000 } },
  ],
  [
    'a retention time that compaction overrides',
    { 'cleanup.policy': 'compact', 'retention.ms': '1' },
    { cleanup: 'compact' },
  ],
  ['unlimited retention time', { 'retention.ms': LONG_MAX, 'retention.bytes': '9999' }, { retention: { bytes: 9999 } }],
  ['a segment age above the maximum timer delay', { 'segment.ms': '3000000000' }, { segmentMs: 2 ** 31 - 1 }],
  [
    'compression',
    { 'compression.type': 'gzip', 'delete.retention.ms': '5' },
    { compression: 'zstd', deleteGraceMs: 5 },
  ],
  [
    'Walrus-specific settings',
    { 'walrus.codec': 'json', 'walrus.durability': 'os' },
    { codec: 'json', durability: 'os' },
  ],
  [
    'guarantees that Walrus already provides',
    { 'flush.messages': '1', 'flush.ms': '0', 'min.insync.replicas': '1' },
    {},
  ],
  ['harmless settings', { 'segment.index.bytes': '1024', 'max.message.bytes': '2000000', preallocate: 'true' }, {}],
])('a topic reports and applies the settings it was created with: %s', async (_, values, expected) => {
  const name = await created(values)
  expect((await rig.describe(name)).set).toEqual(values)
  const { kafka: _kafka, createdAt: _createdAt, ...config } = await rig.configOf(name)
  const usual = { partitions: 1, codec: 'bytes', durability: 'disk', segmentBytes: 2 ** 29, segmentEntries: 1e6 }
  expect(config).toEqual({ name, ...usual, ...expected })
})

test.each<Values>([
  { 'retention.sm': '1' },
  { 'retention.ms': 'a week' },
  { 'retention.ms': '-2' },
  { 'retention.ms': `${LONG_MAX}0` },
  { 'cleanup.policy': 'compact,archive' },
  { 'segment.bytes': '100' },
  { 'walrus.codec': 'avro' },
  { 'min.insync.replicas': '2' },
  { 'message.timestamp.type': 'LogAppendTime' },
  { 'remote.storage.enable': 'true' },
  { 'local.retention.ms': '1000' },
  { 'cleanup.policy': 'compact', 'min.compaction.lag.ms': '1000' },
  { 'cleanup.policy': 'compact', 'max.compaction.lag.ms': '1000' },
  { 'walrus.durability': 'os', 'flush.messages': '1' },
])('a setting that is invalid or would not be honoured is refused: %j', async (values) => {
  expect((await rig.create('refused', values)).error).toBe('INVALID_CONFIG')
  expect((await rig.lookUp('refused')).error).toBe('UNKNOWN_TOPIC_OR_PARTITION')
  const name = await created()
  expect(await rig.alter(name, { 'segment.jitter.ms': '1', ...values })).toBe('INVALID_CONFIG')
  expect((await rig.describe(name)).set).toEqual({})
})

test('retention applies only while cleanup.policy includes delete', async () => {
  const name = await created({ 'cleanup.policy': 'compact', 'retention.ms': '1000' })
  await rig.alter(name, { 'cleanup.policy': 'delete' }, { operation: 2 })
  expect(await rig.configOf(name)).toMatchObject({ cleanup: 'compact', retention: { ms: 1000 } })
  await rig.alter(name, { 'cleanup.policy': 'delete' }, { operation: 3 })
  expect((await rig.configOf(name)).retention).toEqual({})
  expect((await rig.describe(name)).set).toEqual({ 'cleanup.policy': 'compact', 'retention.ms': '1000' })
})

test('deleting a setting restores its default, and the segment age defaults to the retention time', async () => {
  const name = await created({ 'segment.ms': '10', 'segment.bytes': '5000', 'retention.ms': '1000' })
  await rig.alter(name, { 'segment.ms': null, 'segment.bytes': null })
  await rig.alter(name, { 'retention.ms': '2000' })
  expect(await rig.configOf(name)).toMatchObject({ segmentMs: 2000, segmentBytes: 2 ** 29 })
  await rig.alter(name, { 'retention.ms': null })
  expect(await rig.describe(name)).toMatchObject({ set: {}, all: { 'retention.ms': '-1', 'segment.ms': LONG_MAX } })
})

test("a native client's change overrides the stored Kafka setting, and is kept when another setting is changed", async () => {
  const name = await created({ 'cleanup.policy': 'compact', 'retention.ms': '1000', 'flush.messages': '1' })
  await (await rig.walrus.topic(name)).alter({ retention: { bytes: 5, records: 7 }, durability: 'os' })
  await rig.alter(name, { 'max.message.bytes': '100' })
  expect((await rig.describe(name)).set).toEqual({
    'cleanup.policy': 'compact,delete',
    'retention.ms': '-1',
    'retention.bytes': '5',
    'max.message.bytes': '100',
    'walrus.durability': 'os',
    'walrus.retention.records': '7',
  })
  expect((await rig.configOf(name)).retention).toEqual({ bytes: 5, records: 7 })
})

test('concurrent changes from several connections are all kept', async () => {
  const resourceName = await created()
  const values = { 'retention.ms': '1000', 'retention.bytes': '2000', 'segment.jitter.ms': '3', preallocate: 'true' }
  await Promise.all(
    configsOf(values).map(async (config) => {
      const client = KafkaClient.to(rig.port)
      await client.send('IncrementalAlterConfigs', {
        resources: [{ resourceType: TOPIC_RESOURCE, resourceName, configs: [config] }],
      })
      client.close()
    }),
  )
  expect((await rig.describe(resourceName)).set).toEqual(values)
})

test('an illegal topic name is reported as invalid, not unknown', async () => {
  expect((await rig.describe('a b')).error).toBe('INVALID_TOPIC_EXCEPTION')
})

test('validateOnly changes nothing', async () => {
  const name = await created()
  expect(await rig.alter(name, { 'retention.ms': '1' }, { validateOnly: true })).toBe('NONE')
  expect((await rig.configOf(name)).retention).toBeUndefined()
})

test('AlterConfigs resets omitted settings, and accepts the full output of DescribeConfigs', async () => {
  const resourceName = await created({ 'retention.ms': '1000', 'walrus.codec': 'utf8' })
  const replace = async (values: Values): Promise<string> => {
    const resources = [{ resourceType: TOPIC_RESOURCE, resourceName, configs: configsOf(values) }]
    return errorName((await rig.client.send('AlterConfigs', { resources })).responses[0].errorCode)
  }
  const { all } = await rig.describe(resourceName)
  expect(await replace(all)).toBe('NONE')
  expect((await rig.describe(resourceName)).all).toEqual(all)
  expect(await replace({ 'retention.bytes': '5' })).toBe('NONE')
  expect((await rig.describe(resourceName)).set).toEqual({ 'retention.bytes': '5', 'walrus.codec': 'utf8' })
  expect((await rig.configOf(resourceName)).retention).toEqual({ bytes: 5 })
})

test('no writable setting is specific to Walrus, and MirrorMaker can reset them all', async () => {
  const name = await created({ 'walrus.codec': 'json' })
  const names = (await rig.describe(name)).configs.filter(({ readOnly }) => !readOnly).map(({ name }) => name)
  expect(names.filter((one) => one.startsWith('walrus.'))).toEqual([])
  expect(await rig.alter(name, Object.fromEntries(names.map((one) => [one, null])))).toBe('NONE')
})

test('a journal topic accepts harmless settings, but refuses those that remove records', async () => {
  await rig.walrus.topic('journal.cart', { codec: 'msgpack', owner: 'journal' })
  expect(await rig.alter('journal.cart', { 'retention.ms': '1' })).toBe('INVALID_CONFIG')
  expect(await rig.alter('journal.cart', { 'cleanup.policy': 'compact' })).toBe('INVALID_CONFIG')
  expect(await rig.alter('journal.cart', { preallocate: 'true' })).toBe('NONE')
})

test('a broker describes its defaults, which cannot be changed', async () => {
  const BROKER = 4
  expect((await rig.describe('1', BROKER)).all).toMatchObject({
    'auto.create.topics.enable': 'true',
    'default.replication.factor': '1',
    'num.partitions': '1',
    'log.retention.ms': '-1',
    'message.max.bytes': '1048588',
  })
  expect((await rig.describe('2', BROKER)).error).toBe('INVALID_REQUEST')
  const resources = [{ resourceType: BROKER, resourceName: '1', configs: configsOf({ 'log.retention.ms': '1' }) }]
  const { responses } = await rig.client.send('IncrementalAlterConfigs', { resources })
  expect(errorName(responses[0].errorCode)).toBe('INVALID_REQUEST')
})
