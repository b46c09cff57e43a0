// Converts a server's error response, or a socket error, to a fault and a remedy.

import type { IncomingHttpHeaders } from 'node:http'
import { systemErrorCode } from '@walrus-log/core'
import type { StoreMethod } from '../request-counts.js'
import { RAISE_BODY_LIMIT, type StoreFault } from '../store-faults.js'
import { textOf } from './xml.js'

/** A failed attempt. The store adds the request's details to the message. */
export class S3Failure extends Error {
  readonly fault: StoreFault
  readonly remedy: string

  constructor(fault: StoreFault, what: string, remedy = REMEDIES[fault]) {
    super(what)
    this.fault = fault
    this.remedy = remedy
  }
}

export interface S3Refusal {
  method: StoreMethod
  status: number
  headers: IncomingHttpHeaders
  body: string
  dateMs: number
  /** Strings to redact from the server's text. */
  secrets: readonly (string | undefined)[]
}

const REMEDIES: Readonly<Record<StoreFault, string>> = {
  transient: 'check the endpoint, the network and the status of the store, then try again',
  credentials: 'check store.credentials, or AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN',
  permission: 'allow these credentials to use the prefix',
  bucket: "create the bucket, or correct its name in the store's URL",
  region: "set store.region or AWS_REGION to the bucket's region, and check the endpoint",
  clock: "set this host's clock, for example with NTP",
  certificate: "check the endpoint's name, or put its certificate authority in the file that NODE_EXTRA_CA_CERTS names",
  damaged: 'restore the object from an earlier version or a backup',
  unsupported: "check that the endpoint is an S3 API, and run 'walrus store check URL'",
}

/** The permissions that each method needs. Without `s3:ListBucket`, Amazon returns 403 for a missing key. */
const PERMISSIONS: Readonly<Record<StoreMethod, string>> = {
  put: 's3:PutObject on the prefix, and set store.encryption if a policy demands it',
  get: 's3:GetObject on the prefix and s3:ListBucket on the bucket',
  list: 's3:ListBucket on the bucket',
  delete: 's3:DeleteObject on the prefix',
}

const FAULTS_BY_CODE = new Map<string | undefined, StoreFault>([
  ['NoSuchBucket', 'bucket'],
  ['InvalidBucketName', 'bucket'],
  ['InvalidAccessKeyId', 'credentials'],
  ['SignatureDoesNotMatch', 'credentials'],
  ['ExpiredToken', 'credentials'],
  ['InvalidToken', 'credentials'],
  ['TokenRefreshRequired', 'credentials'],
  ['RequestTimeTooSkewed', 'clock'],
  ['AuthorizationHeaderMalformed', 'region'],
  ['IllegalLocationConstraintException', 'region'],
  ['InvalidRegion', 'region'],
  ['InvalidRegionName', 'region'],
  // These three come with status 400 if a body is delayed, truncated or corrupted in transit.
  ['RequestTimeout', 'transient'],
  ['IncompleteBody', 'transient'],
  ['BadDigest', 'transient'],
  // These may come with status 200 or 400.
  ['InternalError', 'transient'],
  ['SlowDown', 'transient'],
  ['ThrottlingException', 'transient'],
])

/** Amazon rejects a signature with more clock skew than this. */
const SKEW_MS_MAX = 15 * 60_000
const QUOTED_CHARACTERS_MAX = 300
/** Shorter secrets are not redacted, because they would match parts of ordinary words. */
const SECRET_CHARACTERS_MIN = 6

export function diagnoseRefusal({ method, status, headers, body, dateMs, secrets }: S3Refusal): S3Failure {
  const code = textOf(body, 'Code')
  const text = [code, textOf(body, 'Message')].filter(Boolean).join(': ')
  const what = `the server answered ${status}${text === '' ? '' : ` ${quoted(text, secrets)}`}`
  const skewMs = Math.abs(Date.parse(headers.date ?? '') - dateMs)
  const fault = status === 403 && skewMs > SKEW_MS_MAX ? 'clock' : (FAULTS_BY_CODE.get(code) ?? faultOfStatus(status))
  if (code === 'InvalidObjectState') {
    return new S3Failure(
      'unsupported',
      what,
      'restore the object from its archive, and remove the lifecycle rule that moved it',
    )
  }
  if (status === 413 || code === 'EntityTooLarge') return new S3Failure('unsupported', what, RAISE_BODY_LIMIT)
  if (fault === 'permission') return new S3Failure(fault, what, `allow these credentials ${PERMISSIONS[method]}`)
  const region = String(headers['x-amz-bucket-region'] ?? textOf(body, 'Region') ?? '')
  if (fault === 'region' && /^[a-z\d-]{1,32}$/.test(region)) {
    return new S3Failure(fault, what, `set store.region or AWS_REGION to ${region}`)
  }
  return new S3Failure(fault, what)
}

function faultOfStatus(status: number): StoreFault {
  if (status === 401) return 'credentials'
  if (status === 403) return 'permission'
  // Redirects are never followed, because they would send the request to a host that the user did not configure.
  if (status === 301 || status === 307) return 'region'
  return [408, 409, 429].includes(status) || (status >= 500 && status !== 501) ? 'transient' : 'unsupported'
}

export function diagnoseSocket(error: unknown): S3Failure {
  const code = systemErrorCode(error)
  if (/CERT|^UNABLE_TO_/.test(code))
    return new S3Failure('certificate', `the server's certificate is not trusted (${code})`)
  if (/WRONG_VERSION_NUMBER|wrong version number|packet length too long/.test(`${code} ${(error as Error).message}`)) {
    return new S3Failure('unsupported', 'the server does not speak TLS', "check the endpoint's scheme and port")
  }
  return new S3Failure('transient', `the connection failed (${code})`)
}

/** Quotes external text for a message: shortened to one line, without secrets or control characters. */
export function quoted(text: string, secrets: S3Refusal['secrets'] = []): string {
  let redacted = text
  for (const secret of secrets)
    if (secret && secret.length >= SECRET_CHARACTERS_MIN) redacted = redacted.replaceAll(secret, '…')
  return JSON.stringify(redacted.slice(0, QUOTED_CHARACTERS_MAX).replace(/[\p{C}\p{Zl}\p{Zp}]+/gu, ' '))
}
