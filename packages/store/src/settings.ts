// Builds validated settings from the `store` option and the environment. Error messages never quote text that could contain a secret.

import { createSecretKey, type KeyObject, randomUUID } from 'node:crypto'
import { isIP } from 'node:net'
import { shown, TIMER_MS_MAX, timeMsOf, WalrusError } from '@walrus-log/core'
import { type ProxyVariables, proxyOfThisThread } from './proxy.js'
import { newRequestCounters, type RequestCounters } from './request-counts.js'

export interface S3Credentials {
  accessKeyId: string
  secretAccessKey: string
  sessionToken?: string | undefined
}

/** Survives `postMessage` and `workerData`, but not JSON or msgpack. */
export interface StoreSettings {
  /** `s3://bucket/prefix`, without a trailing slash. */
  readonly url: string
  readonly bucket: string
  /** Empty, or ends with a slash. */
  readonly prefix: string
  /** Without a trailing slash. Undefined for Amazon. */
  readonly endpoint: string | undefined
  readonly region: string
  /** Whether the bucket name goes in the path or the host name. See `bucketUrl` for the default. */
  readonly addressing: (typeof ADDRESSINGS)[number] | undefined
  /** If undefined, the bucket's default applies. */
  readonly encryption: (typeof ENCRYPTIONS)[number] | undefined
  readonly kmsKeyId: string | undefined
  /** See `credentialsOf`. A `KeyObject` hides its contents when logged. Undefined if a function or Amazon's provider supplies the keys. */
  readonly keys: KeyObject | undefined
  /** Set if the credentials are a function. The thread that owns the function must call `serveCredentials`. */
  readonly credentialsChannel: string | undefined
  /** See `proxyOf`. A proxy's URL may contain a password. */
  readonly proxy: KeyObject | undefined
  readonly everyMs: number
  readonly graceMs: number
  readonly leaseMs: number
  readonly timeoutMs: number
  /** Shared by every store that is opened from these settings, or from a clone. */
  readonly requests: RequestCounters
}

type Environment = Readonly<Record<string, string | undefined>>
/** A value, and the name of the option or variable that it came from. */
type Given = readonly [value: unknown, name: string]

const OPTIONS = [
  'url',
  'endpoint',
  'region',
  'credentials',
  'everyMs',
  'graceMs',
  'leaseMs',
  'timeoutMs',
  'addressing',
  'encryption',
  'kmsKeyId',
]
/** See `withThisProxy`. */
const PROXY_KEY = 'proxy of the opening thread'
const ADDRESSINGS = ['path', 'virtual'] as const
const ENCRYPTIONS = ['AES256', 'aws:kms', 'aws:kms:dsse'] as const
/** Text that is safe in an HTTP header. */
const WORD = /^[!-~]+$/
const EVERY_MS_DEFAULT = 1000
const GRACE_MS_DEFAULT = 600_000
const LEASE_MS_DEFAULT = 30_000
const TIMEOUT_MS_DEFAULT = 30_000
const HOUR_MS = 3_600_000
const GRACE_MS_MAX = 30 * 24 * HOUR_MS
/** S3 allows keys of 1,024 bytes. The rest is reserved for topic and file names. */
const PREFIX_BYTES_MAX = 512

export const isStoreUrl = (value: unknown): value is string => typeof value === 'string' && /^s3:\/\//i.test(value)

/** `option` is `'s3://bucket/prefix'` or an object with the `OPTIONS`. Throws `INVALID_ARGUMENT`. */
export function storeSettings(option: unknown, env: Environment = process.env): StoreSettings {
  const options = typeof option === 'string' ? { url: option } : option
  if (!isRecord(options)) throw invalid("store must be 's3://bucket/prefix', or an object with that url")
  requireKnown(options)
  const given = (name: string, ...variables: string[]): Given | undefined => {
    if (options[name] !== undefined) return [options[name], `store.${name}`]
    const variable = variables.find((one) => env[one])
    return variable === undefined ? undefined : [env[variable], variable]
  }
  const isProvided = typeof options['credentials'] === 'function'
  const credentials = isProvided ? undefined : checkCredentials(options['credentials'], env)
  const place = parseUrl(options['url'])
  const endpoint = checkEndpoint(given('endpoint', 'AWS_ENDPOINT_URL_S3', 'AWS_ENDPOINT_URL'))
  const encryption = checkChoice(given('encryption', 'WALRUS_STORE_ENCRYPTION'), ENCRYPTIONS)
  const proxy = options[PROXY_KEY] ?? proxyOfThisThread()
  return Object.freeze({
    ...place,
    endpoint,
    addressing: checkAddressing(given('addressing', 'WALRUS_STORE_ADDRESSING'), place.bucket, endpoint),
    encryption,
    kmsKeyId: checkKmsKey(given('kmsKeyId', 'WALRUS_STORE_KMS_KEY_ID'), encryption),
    credentialsChannel: isProvided ? `walrus-credentials-${randomUUID()}` : undefined,
    region: checkRegion(given('region', 'AWS_REGION', 'AWS_DEFAULT_REGION')),
    keys: credentials && createSecretKey(JSON.stringify(credentials), 'utf8'),
    proxy: proxy === undefined ? undefined : createSecretKey(JSON.stringify(proxy), 'utf8'),
    everyMs: checkMs(given('everyMs'), HOUR_MS) ?? EVERY_MS_DEFAULT,
    graceMs: checkMs(given('graceMs'), GRACE_MS_MAX) ?? GRACE_MS_DEFAULT,
    leaseMs: checkMs(given('leaseMs'), HOUR_MS) ?? LEASE_MS_DEFAULT,
    timeoutMs: checkMs(given('timeoutMs'), TIMER_MS_MAX) ?? TIMEOUT_MS_DEFAULT,
    requests: newRequestCounters(),
  })
}

export function credentialsOf({ keys }: Pick<StoreSettings, 'keys'>): S3Credentials | undefined {
  return keys && (JSON.parse(keys.export().toString()) as S3Credentials)
}

export function proxyOf({ proxy }: Pick<StoreSettings, 'proxy'>): ProxyVariables | undefined {
  return proxy && (JSON.parse(proxy.export().toString()) as ProxyVariables)
}

/** Adds this thread's proxy to a valid option, because a shared log builds its settings in another thread. */
export function withThisProxy<Option extends object>(option: string | Option): string | Option {
  const proxy = proxyOfThisThread()
  if (proxy === undefined) return option
  return { ...(typeof option === 'string' ? { url: option } : option), [PROXY_KEY]: proxy } as Option
}

/** The prefix is taken literally, as in the AWS CLI: `%` is not an escape character. */
function parseUrl(url: unknown): Pick<StoreSettings, 'url' | 'bucket' | 'prefix'> {
  if (!isStoreUrl(url))
    throw invalid("the store's URL must have the form s3://bucket/prefix; give an https address as the endpoint")
  const [bucket, ...folders] = url.slice('s3://'.length).split('/')
  if (folders.at(-1) === '') folders.pop()
  if (!/^[a-z0-9][\w.-]{1,253}[a-z0-9]$/i.test(bucket)) {
    throw invalid(
      "the store's URL must begin with a bucket's name of 3 to 255 letters, digits, '.', '-' and '_', without credentials or a port; give those as credentials and endpoint",
    )
  }
  const prefix = folders.map((folder) => `${folder}/`).join('')
  if (folders.some((folder) => /^\.{0,2}$|[\p{Cc}\p{Cs}?#\\]/u.test(folder))) {
    throw invalid(
      "the prefix in the store's URL must have no empty part, no part '.' or '..', and no ?, #, \\ or control character",
    )
  }
  if (Buffer.byteLength(prefix) > PREFIX_BYTES_MAX) {
    throw invalid(`the prefix in the store's URL must be shorter than ${PREFIX_BYTES_MAX} bytes`)
  }
  return { url: `s3://${[bucket, ...folders].join('/')}`, bucket, prefix }
}

function checkEndpoint(given: Given | undefined): string | undefined {
  if (given === undefined) return undefined
  const [value, name] = given
  const url = typeof value === 'string' && URL.canParse(value) ? new URL(value) : undefined
  if (url === undefined || !/^https?:$/.test(url.protocol) || url.username || url.password || url.search || url.hash) {
    throw invalid(`${name} must be an address such as https://s3.example.com, without credentials or a query`)
  }
  return url.origin + url.pathname.replace(/\/+$/, '')
}

function checkChoice<Choice>(given: Given | undefined, choices: readonly Choice[]): Choice | undefined {
  if (given === undefined || choices.includes(given[0] as Choice)) return given?.[0] as Choice | undefined
  throw invalid(`${given[1]} must be one of ${choices.join(', ')}`)
}

function checkAddressing(
  given: Given | undefined,
  bucket: string,
  endpoint: string | undefined,
): StoreSettings['addressing'] {
  const addressing = checkChoice(given, ADDRESSINGS)
  if (addressing !== 'virtual') return addressing
  if (endpoint !== undefined && isIP(new URL(endpoint).hostname.replace(/^\[|\]$/g, '')))
    throw invalid(`${given![1]} is virtual, so the endpoint must have a host name and not an IP address`)
  if (!/^[a-z0-9.-]+$/.test(bucket))
    throw invalid(
      `${given![1]} is virtual, so the bucket's name must have only lowercase letters, digits, dots and hyphens`,
    )
  return addressing
}

function checkKmsKey(given: Given | undefined, encryption: StoreSettings['encryption']): string | undefined {
  if (given === undefined) return undefined
  const [value, name] = given
  if (!encryption?.startsWith('aws:kms'))
    throw invalid(`${name} needs the encryption aws:kms or aws:kms:dsse; set that too`)
  if (typeof value === 'string' && WORD.test(value) && value.length <= 2048) return value
  throw invalid(`${name} must be the id, alias or ARN of a key`)
}

function checkRegion(given: Given | undefined): string {
  if (given === undefined) return 'us-east-1'
  const [value, name] = given
  if (typeof value === 'string' && /^[\w-]{1,63}$/.test(value)) return value
  throw invalid(`${name} must be the name of a region, such as eu-west-1`)
}

function checkMs(given: Given | undefined, max: number): number | undefined {
  if (given === undefined) return undefined
  const [value, name] = given
  if (typeof value === 'number' && Number.isInteger(value) && value >= 1 && value <= max) return value
  throw invalid(
    `${name} must be an integer from 1 to ${max}${typeof value === 'number' ? `; got ${shown(value)}` : ''}`,
  )
}

function checkCredentials(option: unknown, env: Environment): S3Credentials | undefined {
  if (option === undefined) {
    const [id, secret, token] = ['AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY', 'AWS_SESSION_TOKEN']
    if (!env[id] && !env[secret]) return undefined
    return checkKeys([env[id], id], [env[secret], secret], [env[token], token])
  }
  if (!isRecord(option))
    throw invalid(
      'store.credentials must be { accessKeyId, secretAccessKey, sessionToken }, or a function that returns them; leave it out to use a role',
    )
  const given = (name: string): Given => [option[name], `store.credentials.${name}`]
  return checkKeys(given('accessKeyId'), given('secretAccessKey'), given('sessionToken'))
}

/** Validates the result of a `credentials` function. */
export function checkProvided(result: unknown): S3Credentials & { expiration: Date | undefined } {
  if (!isRecord(result)) throw invalid('it must return { accessKeyId, secretAccessKey, sessionToken, expiration }')
  const given = (name: string): Given => [result[name], `its ${name}`]
  const until = timeMsOf(result['expiration']) ?? result['expiration']
  const expiration = until === undefined ? undefined : new Date(until as number)
  if (Number.isNaN(expiration?.getTime())) throw invalid('its expiration must be a Date')
  return { ...checkKeys(given('accessKeyId'), given('secretAccessKey'), given('sessionToken')), expiration }
}

function checkKeys(id: Given, secret: Given, token: Given): S3Credentials {
  const check = ([value, name]: Given, pattern: RegExp): string => {
    if (value === undefined || value === '') throw invalid(`${name} is missing; give both the key's id and its secret`)
    if (typeof value === 'string' && pattern.test(value)) return value
    throw invalid(`${name} must be text without line breaks or surrounding spaces; check how it was copied`)
  }
  return {
    accessKeyId: check(id, WORD),
    secretAccessKey: check(secret, /^\S(.*\S)?$/),
    sessionToken: token[0] === undefined || token[0] === '' ? undefined : check(token, WORD),
  }
}

function requireKnown(options: object): void {
  const unknown = Object.keys(options).find((name) => !OPTIONS.includes(name) && name !== PROXY_KEY)
  if (unknown === undefined) return
  const which = /^[a-z][a-zA-Z]{0,19}$/.test(unknown) ? `store.${unknown}` : 'of that name in store'
  throw invalid(`there is no option ${which}; the options are ${OPTIONS.join(', ')}`)
}

const isRecord = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

const invalid = (message: string): WalrusError => new WalrusError('INVALID_ARGUMENT', message, { field: 'store' })
