import type { TlsOptions } from 'node:tls'
import * as z from '@walrus-log/actors/internal/runtime/schema.js'
import { checkOptions, PARTITIONS_MAX } from '@walrus-log/core'

/** What a Kafka client wants to do with a topic or a group. */
export type KafkaOperation = 'describe' | 'read' | 'write' | 'create' | 'alter' | 'delete'

/** A topic or a group that a Kafka client wants to use. */
export interface KafkaResource {
  /** The kind of resource. */
  readonly type: 'topic' | 'group'
  /** The topic's name, or the group's id. */
  readonly name: string
}

/** A connection was closed because its client broke a rule, or could not authenticate. */
export interface KafkaRefusedEvent {
  /** The kind of event. */
  type: 'refused'
  /** A stable word, such as `credentials` or `malformed`. */
  reason: string
  /** What happened. It contains no secret. */
  message: string
  /** The client's IP address. */
  address: string
}

/** Something has gone wrong in the listener. */
export interface KafkaErrorEvent {
  /** `error`: a request or a background task has failed, and the listener continues. `failed`: its thread has ended, and its port is closed. */
  type: 'error' | 'failed'
  /** The cause. */
  error: Error
}

/** What a Kafka listener reports to `onEvent`. */
export type KafkaEvent = KafkaRefusedEvent | KafkaErrorEvent

/** Options of `listenKafka`. */
export interface KafkaOptions {
  /** The port to bind, or 0 for any free one. Default: 9092. */
  port?: number | undefined
  /** The address to bind. Default: `127.0.0.1`. */
  host?: string | undefined
  /** The `host` or `host:port` that clients are told to connect to. Default: the bound address, or for `0.0.0.0` the machine's name. */
  advertise?: string | undefined
  /** Whether clients may create a topic by using it. Default: true. */
  autoCreate?: boolean | undefined
  /** The number of partitions of a topic whose creator names none. Default: 1. */
  partitions?: number | undefined
  /** Deletes a group of Kafka's clients, with its offsets, after this long without members and commits. Default: never. */
  offsetsRetentionMs?: number | undefined
  /** Makes every connection use TLS. These are the options of `tls.createServer`, without functions or a `secureContext`. */
  tls?: TlsOptions | undefined
  /** Makes every client use SASL/PLAIN. Returns the client's principal, or undefined to refuse it. */
  authenticate?: ((user: string, password: string) => string | undefined | Promise<string | undefined>) | undefined
  /**
   * Only `true` permits the operation. Without `authenticate`, the principal is the CN of a verified client certificate, or
   * `anonymous`. An answer is reused for up to 10 seconds.
   */
  authorize?: ((principal: string, operation: KafkaOperation, resource: KafkaResource) => boolean) | undefined
  /** Receives refused connections and errors. Without it, errors become warnings of the process. */
  onEvent?: ((event: KafkaEvent) => void) | undefined
}

/** The options that the listener's thread gets. */
export interface ListenerSettings {
  host: string
  port: number
  advertise: { host: string; port: number | undefined } | undefined
  autoCreate: boolean
  partitions: number
  offsetsRetentionMs: number | undefined
  tls: TlsOptions | undefined
  authenticates: boolean
  authorizes: boolean
}

export type Hooks = Pick<KafkaOptions, 'authenticate' | 'authorize' | 'onEvent'>

const PORT_DEFAULT = 9092
const PORT_MAX = 65_535
/** A name, an IPv4 address or an IPv6 address in brackets, and perhaps a port. */
const ADDRESS = /^(?:([\w.-]+)|\[([\da-f:.]+)\])(?::(\d{1,5}))?$/i

const kafkaOptions = z.later(() =>
  z.optionsOf<KafkaOptions>()({
    port: z._default(z.whole(0, PORT_MAX), PORT_DEFAULT),
    host: z._default(z.string().check(z.minLength(1)), '127.0.0.1'),
    advertise: z.optional(
      z.known<string>(
        (value) => typeof value === 'string' && parseAddress(value) !== undefined,
        "'host' or 'host:port'",
      ),
    ),
    autoCreate: z._default(z.boolean(), true),
    partitions: z._default(z.whole(1, PARTITIONS_MAX), 1),
    offsetsRetentionMs: z.optional(z.whole(1000)),
    tls: z.optional(z.known<TlsOptions>(isTlsOptions, 'an object with key and cert, or pfx, and without functions')),
    authenticate: z.optional(z.callback<KafkaOptions['authenticate']>()),
    authorize: z.optional(z.callback<KafkaOptions['authorize']>()),
    onEvent: z.optional(z.callback<KafkaOptions['onEvent']>()),
  }),
)

export function checkKafkaOptions(options: KafkaOptions): { settings: ListenerSettings; hooks: Hooks } {
  const filled = checkOptions(kafkaOptions(), options, { confidential: ['tls'] })
  const { port, host, advertise, autoCreate, partitions, offsetsRetentionMs, tls, ...hooks } = filled
  const settings = {
    host,
    port,
    advertise: advertise === undefined ? undefined : parseAddress(advertise),
    autoCreate,
    partitions,
    offsetsRetentionMs,
    tls,
    authenticates: hooks.authenticate !== undefined,
    authorizes: hooks.authorize !== undefined,
  }
  return { settings, hooks }
}

function parseAddress(text: string): ListenerSettings['advertise'] {
  const [, name, ipv6, digits] = ADDRESS.exec(text) ?? []
  const host: string | undefined = name ?? ipv6
  const port = digits === undefined ? undefined : Number(digits)
  return host === undefined || port === 0 || (port ?? 1) > PORT_MAX ? undefined : { host, port }
}

function isTlsOptions(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return false
  const { key, cert, pfx, secureContext } = value as TlsOptions
  if (secureContext !== undefined || Object.values(value).some((option) => typeof option === 'function')) return false
  return Boolean((key && cert) || pfx)
}
