import { execFileSync, fork } from 'node:child_process'
import { once } from 'node:events'
import net from 'node:net'
import tls from 'node:tls'
import { fileURLToPath } from 'node:url'
import { Walrus, withTestKit } from '@walrus-log/actors'
import { measure } from '@walrus-log/actors/internal/views/measurements.js'
import { describe, expect, onTestFinished, test } from 'vitest'
import { type KafkaEvent, type KafkaOptions, listenKafka } from '#kafka/index.js'
import { expectRefusal, openLog, readValues, temporaryDirectory } from '../../../actors/test/log/fixture.js'
import { OperatorCertificate } from '../../../cluster/test/security/operator-ca.js'
import { encodeBatch } from '../support/batches.js'
import { Disconnected, errorName, KafkaClient } from '../support/client.js'
import { listening, PartitionClient } from './fixture.js'

const scriptPath = (name: string): string => fileURLToPath(new URL(`./${name}-process.js`, import.meta.url))

async function listeningProcess(directory: string) {
  const child = fork(scriptPath('listening'), [directory], { execArgv: [] })
  const exited = once(child, 'exit')
  onTestFinished(async () => {
    child.kill('SIGKILL')
    await exited
  })
  const [port] = (await Promise.race([once(child, 'message'), exited])) as [number]
  expect(child.exitCode).toBe(null)
  return { child, port, exited }
}

describe('listenKafka', () => {
  test("shows its pools in the log's metrics until it is closed", async () => {
    const walrus = await openLog()
    const kafka = await listening(walrus)
    const ratios = async () => {
      const all = (await measure(walrus)).get('walrus_pool_used_ratio')!
      const pairs = all.map(({ labels, value }) => [String(labels['pool']), value] as const)
      return Object.fromEntries(pairs.filter(([pool]) => pool.startsWith('kafka')))
    }
    await new PartitionClient(kafka, 't').newProducer()
    await expect
      .poll(ratios)
      .toEqual({ kafka_connections: 0.001, kafka_groups: 0, kafka_group_bytes: 0, kafka_request_bytes: 0 })
    await kafka.close()
    await expect.poll(ratios).toEqual({})
  })

  test('rejects invalid options without revealing the private key', async () => {
    const walrus = await openLog()
    const wrong: [string, unknown][] = [
      ['port', 65_536],
      ['port', '9092'],
      ['host', ''],
      ['advertise', 'kafka://host:9092'],
      ['advertise', 'host:0'],
      ['autoCreate', 'yes'],
      ['partitions', 0],
      ['authorize', true],
      ['tls', { key: 'private' }],
      ['tls', { key: 'private', cert: 'c', SNICallback() {} }],
      ['tls', { key: 'private', cert: 'no PEM' }],
      ['prot', 9092],
    ]
    for (const [field, value] of wrong) {
      const message = expect.not.stringContaining('private')
      await expectRefusal(listenKafka(walrus, { port: 0, [field]: value }), 'INVALID_ARGUMENT', { field, message })
    }
    await expectRefusal(listenKafka(walrus, 9092 as KafkaOptions), 'INVALID_ARGUMENT', { field: 'options' })
    await expectRefusal(listenKafka({ port: 0 } as never), 'INVALID_ARGUMENT', { field: 'walrus' })
  })

  test('refuses a read-only log, a closed log, or a log from the test kit', async () => {
    const directory = temporaryDirectory()
    const walrus = await openLog(directory)
    await expectRefusal(listenKafka(await openLog(directory, { readOnly: true }), { port: 0 }), 'READ_ONLY')
    await walrus.close()
    await expectRefusal(listenKafka(walrus, { port: 0 }), 'CLOSED')
    await withTestKit((kit) =>
      expectRefusal(listenKafka(kit.walrus, { port: 0 }), 'INVALID_ARGUMENT', { field: 'walrus' }),
    )
  })

  test('fails if the port is in use or the log already has a listener, and succeeds after that listener closes', async () => {
    const [walrus, other] = [await openLog(), await openLog()]
    const first = await listening(walrus)
    expect(first.address).toBe(`127.0.0.1:${first.port}`)
    await expectRefusal(listenKafka(other, { port: first.port }), 'INVALID_ARGUMENT', { field: 'port' })
    await expectRefusal(listenKafka(walrus, { port: 0 }), 'INVALID_ARGUMENT')
    const { client } = new PartitionClient(first, 'trips')
    const { clusterId } = await client.send('Metadata')
    await first[Symbol.asyncDispose]()
    await client.closed

    const second = await listening(walrus, { advertise: '[::1]:19092', partitions: 3 })
    expect(second.address).toBe('[::1]:19092')
    const asked = { topics: [{ name: 'trips' }], allowAutoTopicCreation: true }
    const answer = await new PartitionClient(second, 'trips').client.send('Metadata', asked)
    expect(answer).toMatchObject({ clusterId, brokers: [{ host: '::1', port: 19092 }] })
    expect(await walrus.topics()).toMatchObject([{ name: 'trips', partitions: 3, codec: 'bytes' }])

    await new PartitionClient(await listening(other, { autoCreate: false }), 'trips').client.send('Metadata', asked)
    expect(await other.topics()).toEqual([])
  })

  test("serves a newly created topic while the application's thread is blocked", async () => {
    const walrus = await openLog()
    const { address } = await listening(walrus)
    const topic = await walrus.topic('trips', { codec: 'utf8' })
    const printed = execFileSync(process.execPath, [scriptPath('producing'), address, 'trips'], { timeout: 120_000 })
    expect(JSON.parse(`${printed}`)).toMatchObject([{ low: '0', high: '2' }])
    expect(await readValues(topic)).toEqual(['a', 'b'])
  })

  test('keeps the process alive until the log is closed, and then lets it exit despite a pending fetch', async () => {
    const directory = temporaryDirectory()
    const walrus = await Walrus.open(directory)
    await walrus.topic('trips')
    await walrus.close()
    const { child, port, exited } = await listeningProcess(directory)
    const trips = new PartitionClient({ port }, 'trips')
    expect(await trips.produce(encodeBatch(['a']))).toBe(0)
    trips.fetch(1, 600_000).catch(() => {})
    child.send('close')
    expect(await exited).toEqual([0, null])
  })

  test('restores idempotent producer state after kill -9, from both sealed and active segments', {
    tags: 'deep',
  }, async () => {
    const directory = temporaryDirectory()
    const before = await Walrus.open(directory)
    await before.topic('open', { durability: 'os' })
    await before.topic('sealed', { durability: 'os', segmentEntries: 2 })
    await before.close()
    const { child, port, exited } = await listeningProcess(directory)
    const producer = await new PartitionClient({ port }, 'open').newProducer()
    const batchAt = (baseSequence: number): Buffer => encodeBatch(['a', 'b'], { ...producer, baseSequence })
    const sendAll = (partition: PartitionClient, sequences: number[]) =>
      Promise.all(sequences.map((sequence) => partition.produce(batchAt(sequence))))
    for (const topic of ['open', 'sealed'])
      expect(await sendAll(new PartitionClient({ port }, topic), [0, 2, 4])).toEqual([0, 2, 4])
    child.kill('SIGKILL')
    await exited

    const kafka = await listening(await openLog(directory))
    for (const topic of ['open', 'sealed']) {
      const partition = new PartitionClient(kafka, topic)
      expect(await sendAll(partition, [0, 4, 6])).toEqual([0, 4, 6])
      expect(await partition.offsetAt(-1)).toBe(8)
    }
  })
})

describe('application hooks', () => {
  test('can authenticate and authorize clients over TLS', async () => {
    const walrus = await openLog()
    await Promise.all([walrus.topic('open'), walrus.topic('secret')])
    const { key, cert } = new OperatorCertificate('broker', { hosts: ['localhost'], isCa: true })
    const events: KafkaEvent[] = []
    const { port } = await listening(walrus, {
      tls: { key, cert },
      authenticate: async (user, password) => (password === 'right' ? `user:${user}` : undefined),
      authorize: (principal, _operation, { name }) => principal === 'user:ann' && name === 'open',
      onEvent: (event) => events.push(event),
    })
    const connect = (): KafkaClient => {
      const client = new KafkaClient(tls.connect({ host: '127.0.0.1', port, ca: cert, servername: 'localhost' }))
      onTestFinished(() => client.close())
      return client
    }
    expect(errorName(await connect().plain('ann', 'wrong'))).toBe('SASL_AUTHENTICATION_FAILED')
    await expect.poll(() => events).toMatchObject([{ type: 'refused', reason: 'credentials', address: '127.0.0.1' }])
    const client = connect()
    expect(await client.plain('ann', 'right')).toBe(0)
    const { topics } = await client.send('Metadata', { topics: [{ name: 'open' }, { name: 'secret' }] })
    expect(topics.map(({ errorCode }) => errorName(errorCode))).toEqual(['NONE', 'TOPIC_AUTHORIZATION_FAILED'])
  })

  test('cause an error event if they return the wrong type, or if authenticate throws', async () => {
    const walrus = await openLog()
    await walrus.topic('trips')
    const errors: string[] = []
    const onEvent = (event: KafkaEvent): void => void (event.type === 'error' && errors.push(event.error.message))
    const first = await listening(walrus, { authorize: (async () => true) as never, onEvent })
    await expect(new PartitionClient(first, 'trips').produce(encodeBatch(['a']))).rejects.toThrow(Disconnected)
    expect(errors[0]).toContain('not a promise')
    await first.close()

    errors.length = 0
    const authenticate = (user: string, password: string): never => {
      if (user === 'ann') return true as never
      throw new Error(password)
    }
    const { port } = await listening(walrus, { authenticate, onEvent })
    const login = (user: string): Promise<number> => {
      const client = new KafkaClient(net.connect(port, '127.0.0.1'))
      onTestFinished(() => client.close())
      return client.plain(user, 'private')
    }
    expect(errorName(await login('ann'))).toBe('SASL_AUTHENTICATION_FAILED')
    await expect(login('bob')).rejects.toThrow(Disconnected)
    expect(errors).toEqual([expect.stringContaining('must return a string'), expect.stringContaining('has thrown')])
    expect(errors.join()).not.toContain('private')
  })

  test("can revoke a connected client's permission, and access is denied if a hook throws", async () => {
    const walrus = await openLog()
    await Promise.all([walrus.topic('trips'), walrus.topic('buggy')])
    const events: KafkaEvent[] = []
    let isPermitted = true
    const authorize: KafkaOptions['authorize'] = (_principal, _operation, { name }) => {
      if (name === 'buggy') throw new Error('a bug in the hook')
      return isPermitted
    }
    const kafka = await listening(walrus, { authorize, onEvent: (event) => events.push(event) })
    const trips = new PartitionClient(kafka, 'trips')
    expect(await trips.fetch(0)).toEqual([])
    isPermitted = false
    await expect.poll(() => trips.fetch(0)).toBe('TOPIC_AUTHORIZATION_FAILED')
    await expect(new PartitionClient(kafka, 'buggy').produce(encodeBatch(['a']))).rejects.toThrow(Disconnected)
    expect(events[0]).toMatchObject({ type: 'error', error: { message: 'a bug in the hook' } })
    expect((await (await walrus.topic('buggy')).stats()).records).toBe(0)
  })
})
