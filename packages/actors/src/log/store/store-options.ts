// The options that concern the object store. They are checked without loading the store's code.

import { type Time, type TopicRequest, WalrusError } from '@walrus-log/core'

/** The object store of a log. */
export type StoreOptions = {
  /**
   * `s3://bucket/prefix`. A namespace other than `default` uses `prefix/namespaces/NAME`. Default: the URL by which the log is opened; a
   * log in a directory requires it.
   */
  url?: string | undefined
  /** The URL of the server. `NODE_EXTRA_CA_CERTS` adds a private CA. Default: `$AWS_ENDPOINT_URL_S3`, `$AWS_ENDPOINT_URL`, or Amazon S3. */
  endpoint?: string | undefined
  /** The bucket's region. It is not read from a profile. Default: `$AWS_REGION`, `$AWS_DEFAULT_REGION`, or `'us-east-1'`. */
  region?: string | undefined
  /**
   * Credentials, or a function that returns them. The function runs in the thread that opened the log. It is called again from five minutes
   * before their `expiration`, and when the store rejects them. Default: the `AWS_*` variables, or else a role or profile, if
   * `@aws-sdk/credential-provider-node` is installed.
   */
  credentials?: StoreCredentials | (() => StoreCredentials | Promise<StoreCredentials>) | undefined
  /**
   * `'virtual'` puts the bucket into the host name. Default: `$WALRUS_STORE_ADDRESSING`, else `'path'` if there is an `endpoint`, and
   * `'virtual'` at Amazon.
   */
  addressing?: 'path' | 'virtual' | undefined
  /** Server-side encryption of new objects. Default: `$WALRUS_STORE_ENCRYPTION`, else the bucket's default. */
  encryption?: 'AES256' | 'aws:kms' | 'aws:kms:dsse' | undefined
  /** The id, alias or ARN of the key for `'aws:kms'` and `'aws:kms:dsse'`. Default: `$WALRUS_STORE_KMS_KEY_ID`. */
  kmsKeyId?: string | undefined
  /**
   * The interval between commits, or between a reader's polls, in milliseconds. Appends with `'store'` durability and calls to `stored()`
   * commit at once. Default: 1,000.
   */
  everyMs?: number | undefined
  /**
   * How long objects stay in the bucket after the log has stopped using them, for readers that still need them, in milliseconds. Default:
   * 600,000.
   */
  graceMs?: number | undefined
  /**
   * How long this host must have been silent before another one may take over, in milliseconds. An idle writer commits three times per
   * lease. Default: 30,000.
   */
  leaseMs?: number | undefined
  /** How long `'store'` appends, reads and `close` wait for a store that makes no progress, in milliseconds. Default: 30,000. */
  timeoutMs?: number | undefined
}

/** The credentials for an object store. */
export type StoreCredentials = {
  /** The access key's id. */
  accessKeyId: string
  /** The secret access key. */
  secretAccessKey: string
  /** The token of temporary credentials. Default: none. */
  sessionToken?: string | undefined
  /** When the credentials expire. Applies only to credentials that a function returns. Default: never. */
  expiration?: Time | undefined
}

/** Whether this is an `s3:` URL, even one that `path.join` has normalized. */
export const isStoreUrl = (directory: string): boolean => /^s3:/i.test(directory)

/** A scheme needs at least two letters, because a single letter is a Windows drive. */
export const isUrl = (directory: string): boolean => isStoreUrl(directory) || /^[a-z][a-z0-9+.-]+:\/\//i.test(directory)

/** Builds the `store` option of a log that is opened by its URL. Error messages never quote the URL, which may contain a secret. */
export function storeAt(url: string, store: string | StoreOptions | undefined): StoreOptions {
  if (!isStoreUrl(url))
    throw invalid(
      'directory',
      "a log's location must be a path or 's3://bucket/prefix'; pass a server's address as store.endpoint",
    )
  const options = typeof store === 'string' ? { url: store } : store === undefined ? {} : store
  if (typeof options !== 'object' || options === null || (options.url ?? url) !== url)
    throw invalid('store', 'the log is opened by its URL, so option store must be an object without another url')
  return { ...options, url }
}

export const hasLocalLimits = ({ localRetention = {} }: TopicRequest): boolean =>
  Object.values(localRetention).some((limit) => limit !== undefined)

/** Rejects settings that require an object store. */
export function requireNoStoreSettings(settings: TopicRequest): void {
  if (settings.durability === 'store') throw storeRequiredError("durability 'store'", 'durability')
  if (hasLocalLimits(settings)) throw storeRequiredError('localRetention', 'localRetention')
}

export const storeRequiredError = (what: string, field: string): WalrusError =>
  invalid(field, `${what} needs an object store; open the log with the option store: 's3://bucket/prefix'`)

export const notOnClusterError = (what: string, field: string): WalrusError =>
  invalid(
    field,
    `${what} is for a single-host log with an object store; a cluster acknowledges records once a majority has them`,
  )

const invalid = (field: string, message: string): WalrusError => new WalrusError('INVALID_ARGUMENT', message, { field })
