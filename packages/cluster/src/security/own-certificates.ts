// The operator's own certificate and client CA, checked at startup and reloaded when their files change. Node links never use them.

import { createPrivateKey, X509Certificate } from 'node:crypto'
import { type FileSystem, type Timer, WalrusError } from '@walrus-log/core'
import type { Machine } from '../machine.js'
import type { OwnCertificates } from '../tls.js'
import type { ClientTls } from './access.js'
import { bothNames } from './option-names.js'
import { readSmallFile, shownPath } from './small-file.js'

/** How often the files are polled. Polling is needed because SIGHUP stops a node, and Kubernetes swaps mounted files behind symbolic links. */
export const COMPARE_MS = 10_000
const PEM_BYTES_MAX = 512 * 1024
const DAY_MS = 86_400_000
/** How long before expiry the warning starts. For a short-lived certificate, it starts in the last fifth of the lifetime. */
const WARNING_MS = 14 * DAY_MS
const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]*(-----END CERTIFICATE-----)?/g

/** File paths. */
export interface CertificateFiles {
  tlsCert?: string | undefined
  tlsKey?: string | undefined
  tlsClientCa?: string | undefined
}

/** The time until the first certificate in a file expires. Negative once it has expired. */
export interface CertificateExpiry {
  file: 'cert' | 'client-ca'
  seconds: number
}

interface Validity {
  file: CertificateExpiry['file']
  path: string
  fromMs: number
  toMs: number
}

type Refuse = (reason: string) => WalrusError

const refusalOf =
  (field: keyof CertificateFiles, path: string): Refuse =>
  (reason) =>
    new WalrusError('INVALID_ARGUMENT', `${bothNames(field)} ${shownPath(path)} ${reason}`, { field })

function read(fs: FileSystem, files: CertificateFiles): OwnCertificates {
  const textOf = (field: keyof CertificateFiles): string | undefined => {
    const path = files[field]
    return path === undefined ? undefined : readSmallFile(fs, path, PEM_BYTES_MAX, field)
  }
  return { cert: textOf('tlsCert'), key: textOf('tlsKey'), clientCa: textOf('tlsClientCa') }
}

function check(
  { cert, key, clientCa }: OwnCertificates,
  { tlsCert, tlsKey, tlsClientCa }: CertificateFiles,
): Validity[] {
  if ((cert === undefined) !== (key === undefined)) {
    const field = cert === undefined ? 'tlsCert' : 'tlsKey'
    throw new WalrusError(
      'INVALID_ARGUMENT',
      `${bothNames(field)} is missing; give a certificate and its key together`,
      { field },
    )
  }
  const validities: Validity[] = []
  if (cert !== undefined && key !== undefined) {
    const chain = checkPair(cert, key, refusalOf('tlsCert', tlsCert!), refusalOf('tlsKey', tlsKey!))
    validities.push(firstToExpire(chain, 'cert', tlsCert!))
  }
  if (clientCa !== undefined)
    validities.push(
      firstToExpire(certificatesOf(clientCa, refusalOf('tlsClientCa', tlsClientCa!)), 'client-ca', tlsClientCa!),
    )
  return validities
}

/** Throws `INVALID_ARGUMENT` unless a client's `tls` option is usable. Otherwise the failed handshake would be blamed on the node. */
export function checkClientTls({ ca, cert, key }: ClientTls = {}): void {
  const refuse =
    (field: string): Refuse =>
    (reason) =>
      new WalrusError('INVALID_ARGUMENT', `option ${field} ${reason}`, { field })
  if (ca !== undefined) certificatesOf(ca, refuse('tls.ca'))
  if (cert !== undefined && key !== undefined) checkPair(cert, key, refuse('tls.cert'), refuse('tls.key'))
}

/** Returns the certificate with its chain. */
function checkPair(cert: string, key: string, refuseCert: Refuse, refuseKey: Refuse): X509Certificate[] {
  const chain = certificatesOf(cert, refuseCert)
  const privateKey = attempt(
    () => createPrivateKey(key),
    () => refuseKey('holds no usable private key; give one in PEM, without a passphrase'),
  )
  if (!chain[0].checkPrivateKey(privateKey))
    throw refuseKey("does not match the first certificate; give that certificate's key, and put its chain after it")
  attempt(
    () => process.getBuiltinModule('node:tls').createSecureContext({ cert, key }),
    (reason) => refuseCert(`is refused by OpenSSL (${reason}); issue another certificate`),
  )
  return chain
}

function attempt<T>(action: () => T, errorOf: (reason: string) => WalrusError): T {
  try {
    return action()
  } catch (error) {
    throw errorOf((error as { reason?: string }).reason ?? 'no reason given')
  }
}

/** Parses each certificate, because Node would silently skip a corrupt CA. */
function certificatesOf(pem: string, refuse: Refuse): X509Certificate[] {
  const blocks = pem.match(CERTIFICATE)
  if (blocks === null) throw refuse('holds no certificate; give one in PEM')
  return blocks.map((block, index) =>
    attempt(
      () => new X509Certificate(block),
      () => refuse(`is damaged in certificate ${index + 1}; copy the file again`),
    ),
  )
}

const firstToExpire = (certificates: X509Certificate[], file: CertificateExpiry['file'], path: string): Validity =>
  certificates
    .map(({ validFrom, validTo }) => ({ file, path, fromMs: Date.parse(validFrom), toMs: Date.parse(validTo) }))
    .reduce((first, next) => (next.toMs < first.toMs ? next : first))

export interface OwnCertificateOptions {
  machine: Pick<Machine, 'fs' | 'after' | 'dateMs'>
  files: CertificateFiles
  /** Called when the files have changed and are usable. */
  onChange(own: OwnCertificates): void
  /** Called if changed files are unusable (once per fault), or a certificate is about to expire (once a day). */
  onWarning(message: string): void
}

/** Watches the certificate files. It runs on one thread, which passes `current` to the other threads. */
export class OwnCertificateFiles {
  /** Undefined if no file is configured. */
  current: OwnCertificates | undefined
  readonly #options: OwnCertificateOptions
  #validities: Validity[]
  #reported: string | undefined
  readonly #warnedMs = new Map<Validity, number>()
  #timer: Timer | undefined

  /** Throws `INVALID_ARGUMENT` unless a server can use the files. An expired certificate only causes a warning: tokens and links work without it. */
  constructor(options: OwnCertificateOptions) {
    this.#options = options
    const own = read(options.machine.fs, options.files)
    this.#validities = check(own, options.files)
    if (this.#validities.length === 0) return
    this.current = own
    this.#schedule()
    this.#warnOfExpiry()
  }

  expiries(): CertificateExpiry[] {
    const dateMs = this.#options.machine.dateMs()
    return this.#validities.map(({ file, toMs }) => ({ file, seconds: Math.floor((toMs - dateMs) / 1000) }))
  }

  close(): void {
    this.#timer?.cancel()
  }

  #schedule(): void {
    this.#timer = this.#options.machine.after(COMPARE_MS, () => {
      this.#schedule()
      const own = this.#maybeReload()
      if (own !== undefined) this.#options.onChange(own)
      this.#warnOfExpiry()
    })
  }

  #maybeReload(): OwnCertificates | undefined {
    const { machine, files, onWarning } = this.#options
    try {
      const own = read(machine.fs, files)
      const isSame = (['cert', 'key', 'clientCa'] as const).every((part) => own[part] === this.current?.[part])
      if (!isSame) {
        this.#validities = check(own, files)
        this.#warnedMs.clear()
        this.current = own
      }
      this.#reported = undefined
      return isSame ? undefined : own
    } catch (error) {
      const { message } = error as Error
      if (message !== this.#reported) onWarning(`the previous certificates stay in use: ${message}`)
      this.#reported = message
      return undefined
    }
  }

  #warnOfExpiry(): void {
    const dateMs = this.#options.machine.dateMs()
    for (const validity of this.#validities) {
      const { path, fromMs, toMs } = validity
      if (toMs - dateMs > Math.min(WARNING_MS, (toMs - fromMs) / 5)) continue
      if (dateMs - (this.#warnedMs.get(validity) ?? Number.NEGATIVE_INFINITY) < DAY_MS) continue
      this.#warnedMs.set(validity, dateMs)
      const when = `${toMs < dateMs ? 'expired' : 'expires'} at ${new Date(toMs).toISOString()}`
      this.#options.onWarning(`a certificate in ${path} ${when}; replace the file, which needs no restart`)
    }
  }
}
