import { hostname } from 'node:os'
import type { TlsOptions } from 'node:tls'
import * as z from '@walrus-log/actors/internal/runtime/schema.js'
import { checkOptions, isLoopback, PARTITIONS_MAX, WalrusError } from '@walrus-log/core'

/** An operation that a Kafka client requests on a topic or a group. */
export type KafkaOperation = 'describe' | 'read' | 'write' | 'create' | 'alter' | 'delete'

/** A topic or a group that a Kafka client wants to use. */
export interface KafkaResource {
  /** The kind of resource. */
  readonly type: 'topic' | 'group'
  /** The topic's name, or the group's id. */
  readonly name: string
}

/** A connection was closed because its client violated the protocol or a limit, or failed to authenticate. */
export interface KafkaRefusedEvent {
  /** The kind of event. */
  type: 'refused'
  /** A stable identifier, such as `credentials` or `malformed`. */
  reason: string
  /** A description of the problem. It contains no secrets. */
  message: string
  /** The client's IP address. */
  address: string
}

/** An error in the listener. */
export interface KafkaErrorEvent {
  /** `error`: a request or background task failed, and the listener continues. `failed`: the listener thread exited, and its port is closed. */
  type: 'error' | 'failed'
  /** The cause. */
  error: Error
}

/** An event that a Kafka listener passes to `onEvent`. */
export type KafkaEvent = KafkaRefusedEvent | KafkaErrorEvent

/** Options of `listenKafka`. */
export interface KafkaOptions {
  /** The port to bind, or 0 for any free one. Default: 9092. */
  port?: number | undefined
  /**
   * The address to bind. Beyond loopback, clients must log in over `tls`, with `authenticate` or a required client certificate. Otherwise
   * the call rejects with `INVALID_ARGUMENT`. Default: `127.0.0.1`.
   */
  host?: string | undefined
  /** Allows a `host` beyond loopback without TLS, or without a login. Default: false. */
  insecure?: boolean | undefined
  /** The `host` or `host:port` advertised to clients. Default: the bound address, or the machine's host name if that is `0.0.0.0`. */
  advertise?: string | undefined
  /** Whether clients may create a topic by using it. Default: true. */
  autoCreate?: boolean | undefined
  /** The number of partitions of a new topic, if the client does not specify it. Default: 1. */
  partitions?: number | undefined
  /**
   * Deletes a Kafka consumer group and its offsets after this many milliseconds without members or commits. At least 1,000. Default: never.
   */
  offsetsRetentionMs?: number | undefined
  /** Requires TLS on every connection. Accepts the options of `tls.createServer`, except functions and `secureContext`. Default: no TLS. */
  tls?: TlsOptions | undefined
  /**
   * Requires SASL/PLAIN from every client. Return, or resolve to, the client's principal, or undefined to refuse it. Default: clients do
   * not log in.
   */
  authenticate?: ((user: string, password: string) => string | undefined | Promise<string | undefined>) | undefined
  /**
   * Decides whether a client may perform an operation. It must be synchronous, and only `true` permits. A producer needs `describe` and
   * `write` on its topic. A consumer needs `describe` and `read` on its topic and its group.
   *
   * Without `authenticate`, the principal is the CN of a verified client certificate, or `anonymous`. Results are cached for up to 10
   * seconds. Default: everything is permitted.
   */
  authorize?: ((principal: string, operation: KafkaOperation, resource: KafkaResource) => boolean) | undefined
  /** Receives refused connections and errors. Default: errors become process warnings. */
  onEvent?: ((event: KafkaEvent) => void) | undefined
}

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
/** A host name, IPv4 address or bracketed IPv6 address, with an optional port. */
const ADDRESS = /^(?:([\w.-]+)|\[([\da-f:.]+)\])(?::(\d{1,5}))?$/i

const kafkaOptions = z.later(() =>
  z.optionsOf<KafkaOptions>()({
    port: z._default(z.whole(0, PORT_MAX), PORT_DEFAULT),
    host: z._default(z.string().check(z.minLength(1)), '127.0.0.1'),
    insecure: z.optional(z.boolean()),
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
  const { port, host, advertise, autoCreate, partitions, offsetsRetentionMs, tls, insecure, ...hooks } = filled
  if (!isLoopback(host) && !insecure && !hasLoginOverTls(filled)) {
    const message = `--host (host) is ${host}, beyond loopback, where clients must log in over TLS; set --tls-cert and --tls-key (tls) with --users-file (authenticate) or --tls-client-ca, or do without with --insecure (insecure)`
    throw new WalrusError('INVALID_ARGUMENT', message, { field: 'host' })
  }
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

function hasLoginOverTls({ tls, authenticate }: Pick<KafkaOptions, 'tls' | 'authenticate'>): boolean {
  if (tls === undefined) return false
  // Without a CA of its own, the listener would accept any certificate of a public one.
  const requiresCertificate = tls.requestCert && tls.rejectUnauthorized !== false && tls.ca
  return Boolean(authenticate ?? requiresCertificate)
}

/** The address that clients are told, if the listener is bound to `bound`. */
export function advertisedAddress(
  { advertise }: ListenerSettings,
  bound: { host: string; port: number },
): { host: string; port: number } {
  const host = advertise?.host ?? (['0.0.0.0', '::'].includes(bound.host) ? hostname() : bound.host)
  return { host, port: advertise?.port ?? bound.port }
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
