import { APIS, type ApiName, type ClientRequest, type ClientResponse, ErrorCode } from '#kafka/wire/index.js'
import { until } from '../../../cluster/test/nodes/node-processes.js'
import { decodeBatches } from '../support/batches.js'
import { Disconnected, errorName, KafkaClient } from '../support/client.js'

/** Fields whose values the broker generates. They are compared by order of first appearance. */
const GENERATED = /^(topicId|memberId|leader|producerId|clusterId|port)$/
const UNSET_VALUES: unknown[] = ['', null, -1, 'AAAAAAAAAAAAAAAAAAAAAA']
/** Human-readable fields, which are not compared. */
const PROSE = /^(errorMessage|batchIndexErrorMessage|documentation)$/
/** Most arrays have no defined order, so each element is identified by the first of these fields that it has. */
const IDENTIFIERS = ['partitionIndex', 'partition', 'index', 'offset', 'name', 'resourceName', 'groupId', 'memberId']
const BATCH_PREFIX_BYTES = 12

/** Sends a story's requests to one broker, and records the responses in a comparable form. */
export class Broker {
  /** Keyed by `label: API.path`. */
  readonly answers = new Map<string, string>()
  readonly #port: number
  readonly #clients: KafkaClient[] = []
  readonly #generated: unknown[] = []

  constructor(port: number) {
    this.#port = port
  }

  /** Sends a request without recording the response. A request that blocks until a later one arrives needs its own `connection`. */
  send<Name extends ApiName>(
    name: Name,
    request: ClientRequest<Name>,
    { version = APIS[name].versions[1] as number, connection = 0 } = {},
  ): Promise<ClientResponse<Name>> {
    if (this.#clients[connection]?.isClosed !== false) this.#clients[connection] = KafkaClient.to(this.#port)
    return this.#clients[connection].send(name, request, version)
  }

  async ask<Name extends ApiName>(
    label: string,
    name: Name,
    request: ClientRequest<Name>,
    options?: { version?: number; connection?: number },
  ): Promise<ClientResponse<Name>> {
    const response = await this.send(name, request, options)
    this.note(`${label}: ${name}`, response)
    return response
  }

  /** Like `ask`, but records a disconnect instead of throwing. */
  async try<Name extends ApiName>(
    label: string,
    name: Name,
    request: ClientRequest<Name>,
    version?: number,
  ): Promise<void> {
    await this.ask(label, name, request, { version }).catch((error) => {
      if (!(error instanceof Disconnected)) throw error
      this.note(`${label}: ${name}`, 'hangs up')
    })
  }

  note(path: string, value: unknown, field = ''): void {
    if (PROSE.test(field)) return
    if (field === 'records') value = decodeBatches(completeBatches(value as Buffer | null))
    if (Array.isArray(value) && value.some((item) => typeof item === 'object' && !Array.isArray(item))) {
      for (const [index, item] of value.entries()) {
        const identifier = IDENTIFIERS.find((name) => name in item)
        const repeats = value.slice(0, index).filter((other) => other[identifier!] === item[identifier!]).length
        const key = identifier === undefined ? index : this.#text(item[identifier], identifier) + "'".repeat(repeats)
        this.note(`${path}[${key}]`, item)
      }
    } else if (typeof value === 'object' && value !== null && !Buffer.isBuffer(value) && !Array.isArray(value)) {
      for (const [name, inner] of Object.entries(value)) this.note(`${path}.${name}`, inner, name)
    } else this.answers.set(path, this.#text(value, field))
  }

  #text(value: unknown, field: string): string {
    if (field === 'errorCode') return errorName(value as number)
    if (Buffer.isBuffer(value)) return `'${value.toString('latin1')}'`
    if (Array.isArray(value)) return `[${value.map((item) => this.#text(item, ''))}]`
    if (!GENERATED.test(field) || UNSET_VALUES.includes(value)) return String(value)
    if (!this.#generated.includes(value)) this.#generated.push(value)
    return `id ${this.#generated.indexOf(value)}`
  }

  /** Resolves to the topic id once all partitions are available. */
  async createTopic(name: string, numPartitions = 1, settings: Record<string, string> = {}): Promise<string> {
    const configs = Object.entries(settings).map(([name, value]) => ({ name, value }))
    const { topics } = await this.send('CreateTopics', {
      topics: [{ name, numPartitions, replicationFactor: 1, configs }],
    })
    await this.awaitPartitions(name, numPartitions)
    return topics[0].topicId
  }

  /** Waits until the partitions are available. A Kafka broker may learn of a change only after the controller has responded. */
  async awaitPartitions(name: string, count: number): Promise<void> {
    const partitions = Array.from({ length: count }, (_, partitionIndex) => ({ partitionIndex, timestamp: -1 }))
    await until(`${name} has ${count} partitions`, async () => {
      const { topics } = await this.send('ListOffsets', { replicaId: -1, topics: [{ name, partitions }] })
      return topics[0].partitions.every(({ errorCode }) => errorCode === ErrorCode.NONE)
    })
  }

  /** Kafka creates its coordinator and its first producer ids on demand. */
  async awaitStart(): Promise<void> {
    await until('groups and producers are served', async () => {
      await this.send('FindCoordinator', { coordinatorKeys: ['start'] })
      const { groups } = await this.send('OffsetFetch', { groups: [{ groupId: 'start' }] })
      return (
        groups[0].errorCode === ErrorCode.NONE && (await this.send('InitProducerId', {})).errorCode === ErrorCode.NONE
      )
    })
  }

  close(): void {
    for (const client of this.#clients) client?.close()
  }
}

/** Drops an incomplete last batch, which Kafka may return from a fetch. */
function completeBatches(bytes: Buffer | null): Buffer | null {
  let end = 0
  while (bytes !== null && end + BATCH_PREFIX_BYTES <= bytes.length) {
    const next = end + BATCH_PREFIX_BYTES + bytes.readInt32BE(end + 8)
    if (next > bytes.length) break
    end = next
  }
  return bytes?.subarray(0, end) ?? null
}
