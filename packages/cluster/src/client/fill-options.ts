import type { OpenOptions } from '@walrus-log/actors'
import {
  checkOptions,
  invalidOption,
  isAbortSignal,
  isUint8Array,
  looksSecret,
  PARTITIONS_MAX,
  TIMER_MS_MAX,
} from '@walrus-log/core'
import { addressOf } from '../net/addresses.js'
import type { Address } from '../net/wire/messages.js'
import { NODE_DEFAULTS, NODE_ID_MAX, THREADS_MAX, ZONE } from '../node/options.js'
import type { NodeSettings } from '../node/run-node.js'
import * as z from '../schema.js'
import type { Credentials } from '../security/access.js'
import { credentialsOf, type Environment, nodeSecretOf, tokenOf } from '../security/credentials.js'
import { checkClientTls } from '../security/own-certificates.js'
import type { ConnectOptions, JoinOptions, NodeLogLine, TlsOptions } from './cluster-options.js'

/** The default timeout, which is long enough for a failover or a node restart. */
const TIMEOUT_MS = 30_000

const integer = (min: number, max: number, given: number) => z.int().min(min).max(max).default(given)
const callback = <Argument>() =>
  z
    .custom<(argument: Argument) => void>((value) => typeof value === 'function')
    .optional()
    .describe('a function')
/** Rejects anything that looks like a secret, because hosts and paths appear in errors and in the node's log. */
const quotable = z
  .string()
  .min(1)
  .refine((text) => !looksSecret(text))
const host = quotable
const file = quotable.optional().describe('the path of a file')
const address = quotable.refine((text) => addressOf(text) !== undefined).transform((text) => addressOf(text)!)
const addresses = z.array(address).default([]).describe("addresses such as ['10.0.0.2:6000']")

const pem = z
  .union([z.string(), z.custom<Uint8Array>(isUint8Array).transform((bytes) => Buffer.from(bytes).toString())])
  .refine((text) => text.includes('-----BEGIN '))
  .optional()
const tls = z
  .strictObject({ ca: pem, cert: pem, key: pem, servername: host.optional() } satisfies Record<
    keyof TlsOptions,
    unknown
  >)
  .refine(({ cert, key }) => (cert === undefined) === (key === undefined))

const CONFIDENTIAL = ['token', 'tokenFile', 'secret', 'secretFile', 'tls', 'tlsKey', 'store']

const connectOptions = z.strictObject({
  signal: z.custom<AbortSignal>(isAbortSignal).optional().describe('an AbortSignal'),
  timeoutMs: integer(1, TIMER_MS_MAX, TIMEOUT_MS),
  // Validated by the actor system.
  actors: z.custom<OpenOptions['actors']>().optional(),
  onEvent: callback<Parameters<NonNullable<OpenOptions['onEvent']>>[0]>(),
  token: z.string().min(1).optional().describe("a string, as printed by 'walrus token create'"),
  tokenFile: file,
  secret: z.string().min(1).optional().describe("a string, as written by 'walrus secret create'"),
  secretFile: file,
  tls: tls
    .optional()
    .describe('{ ca, cert, key, servername }, with PEM rather than paths, and with both or neither of cert and key'),
} satisfies Record<keyof ConnectOptions, unknown>)

const joinOptions = connectOptions.extend({
  nodeId: integer(1, NODE_ID_MAX, NODE_DEFAULTS.nodeId),
  dataDir: quotable.default(NODE_DEFAULTS.dataDir).describe('the path of a directory'),
  raftHost: host.default(NODE_DEFAULTS.raftHost).describe('a host'),
  raftPort: integer(0, 65_535, NODE_DEFAULTS.raftPort),
  raftAdvertiseHost: host.optional().describe('a host'),
  clientHost: host.default(NODE_DEFAULTS.clientHost).describe('a host'),
  clientPort: integer(0, 65_535, NODE_DEFAULTS.clientPort),
  clientAdvertise: address.optional().describe("an address such as '10.0.0.2:8080'"),
  httpPort: z.int().min(0).max(65_535).optional(),
  kafkaPort: z.int().min(0).max(65_535).optional(),
  kafkaAdvertise: address.optional().describe("an address such as '10.0.0.2:9092'"),
  kafkaAutoCreate: z.boolean().optional(),
  kafkaPartitions: z.int().min(1).max(PARTITIONS_MAX).optional(),
  kafkaOffsetsRetentionMs: z.int().min(1000).optional(),
  join: addresses,
  initialPeers: addresses,
  leaseEntries: integer(1, Number.MAX_SAFE_INTEGER, NODE_DEFAULTS.leaseEntries),
  checkMs: integer(1, 3_600_000, NODE_DEFAULTS.checkMs),
  threads: integer(1, THREADS_MAX, NODE_DEFAULTS.threads),
  raftThreadPort: integer(0, 65_535, NODE_DEFAULTS.raftThreadPort),
  clientThreadPort: integer(0, 65_535, NODE_DEFAULTS.clientThreadPort),
  zone: quotable.regex(ZONE.pattern).optional().describe(ZONE.description),
  allowPlain: z.boolean().optional(),
  insecure: z.boolean().optional(),
  tlsName: z.array(host).optional().describe("hosts such as ['walrus.example.com']"),
  tlsCert: file,
  tlsKey: file,
  tlsClientCa: file,
  // Validated by the store package, which keeps secrets out of its errors.
  store: z.custom<JoinOptions['store']>().optional(),
  onLog: callback<NodeLogLine>(),
} satisfies Record<Exclude<keyof JoinOptions, keyof ConnectOptions>, unknown>)

export interface FilledConnectOptions extends Pick<ConnectOptions, 'signal' | 'actors' | 'onEvent'> {
  timeoutMs: number
  credentials: Credentials
}

export function fillConnectOptions(options: ConnectOptions, env: Environment): FilledConnectOptions {
  const { signal, timeoutMs, actors, onEvent, ...given } = checkOptions(connectOptions, options, {
    confidential: CONFIDENTIAL,
  })
  checkClientTls(given.tls)
  return { signal, timeoutMs, actors, onEvent, credentials: credentialsOf(given, env, { mayUseSecret: false }) }
}

export function fillJoinOptions(
  options: JoinOptions,
  env: Environment,
): { connect: FilledConnectOptions; settings: NodeSettings; onLog: JoinOptions['onLog'] } {
  const filled = checkOptions(joinOptions, options, { confidential: CONFIDENTIAL })
  const { signal, timeoutMs, actors, onEvent, onLog, token, tokenFile, secret, secretFile, tls, ...node } = filled
  const { tlsName: tlsNames, ...settings } = node
  checkClientTls(tls)
  const ofNode = nodeSecretOf({ secret, secretFile, insecure: node.insecure }, env)
  const credentials = { ...(tokenOf({ token, tokenFile }, env) ?? ofNode), tls }
  return {
    connect: { signal, timeoutMs, actors, onEvent, credentials },
    settings: { ...settings, ...ofNode, tlsNames },
    onLog,
  }
}

/** Throws `INVALID_ARGUMENT` unless `given` is a non-empty list of addresses. */
export function seedsOf(given: unknown): Address[] {
  const { data = [] } = addresses.safeParse(given)
  if (data.length > 0) return data
  throw invalidOption('addresses', "a non-empty list of node addresses, such as ['127.0.0.1:8080']", given)
}
