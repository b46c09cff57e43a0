import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { Walrus } from '@walrus-log/actors'
import { beforeAll } from 'vitest'
import { type KafkaOptions, listenKafka } from '#kafka/index.js'
import type { ClientRequest, Item } from '#kafka/wire/index.js'
import { errorName, KafkaClient } from '../support/client.js'

export type NewTopic = Item<ClientRequest<'CreateTopics'>['topics']>
export type Values = Record<string, string | null>
export const TOPIC_RESOURCE = 2
const SET_FOR_TOPIC = 1

export const configsOf = (values: Values): { name: string; value: string | null }[] =>
  Object.entries(values).map(([name, value]) => ({ name, value }))

/** A log, a listener and a client, shared by all tests in a file. */
export class Rig {
  walrus!: Walrus
  client!: KafkaClient
  port!: number

  constructor(options: KafkaOptions = {}) {
    beforeAll(async () => {
      const directory = mkdtempSync(path.join(tmpdir(), 'walrus-kafka-admin-'))
      this.walrus = await Walrus.open(directory)
      const kafka = await listenKafka(this.walrus, { ...options, port: 0 })
      this.port = kafka.port
      this.client = KafkaClient.to(kafka.port)
      return async () => {
        this.client.close()
        await kafka.close()
        await this.walrus.close()
        rmSync(directory, { recursive: true })
      }
    })
  }

  async create(name: string, values: Values = {}, more: NewTopic = {}, validateOnly = false) {
    const topics = [{ name, numPartitions: -1, replicationFactor: -1, configs: configsOf(values), ...more }]
    const [result] = (await this.client.send('CreateTopics', { topics, validateOnly })).topics
    return { ...result, error: errorName(result.errorCode) }
  }

  async lookUp(name: string, allowAutoTopicCreation = false) {
    const [topic] = (await this.client.send('Metadata', { topics: [{ name }], allowAutoTopicCreation })).topics
    return { ...topic, error: errorName(topic.errorCode) }
  }

  async describe(resourceName: string, resourceType = TOPIC_RESOURCE) {
    const [result] = (await this.client.send('DescribeConfigs', { resources: [{ resourceType, resourceName }] }))
      .results
    const valuesOf = (configs: typeof result.configs): Values =>
      Object.fromEntries(configs.map(({ name, value }) => [name, value]))
    const set = valuesOf(result.configs.filter(({ configSource }) => configSource === SET_FOR_TOPIC))
    return { ...result, error: errorName(result.errorCode), all: valuesOf(result.configs), set }
  }

  /** A null value deletes the setting. Resolves to the error name. */
  async alter(resourceName: string, values: Values, { operation = 0, validateOnly = false } = {}): Promise<string> {
    const configs = configsOf(values).map((config) => ({
      ...config,
      configOperation: config.value === null ? 1 : operation,
    }))
    const resources = [{ resourceType: TOPIC_RESOURCE, resourceName, configs }]
    const { responses } = await this.client.send('IncrementalAlterConfigs', { resources, validateOnly })
    return errorName(responses[0].errorCode)
  }

  /** The topic's configuration as a native client sees it. */
  async configOf(name: string) {
    return (await this.walrus.topic(name, { create: false })).config
  }
}
