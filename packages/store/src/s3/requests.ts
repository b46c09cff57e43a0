// Signs requests, and retries them after transient failures.

import { performance } from 'node:perf_hooks'
import { clearTimeout, setTimeout } from 'node:timers'
import { setTimeout as sleep } from 'node:timers/promises'
import { backoffMs, TimeLimit, unlessAborted, WalrusError, whenAborted } from '@walrus-log/core'
import aws4 from 'aws4'
import { countRequest, type StoreMethod } from '../request-counts.js'
import { credentialsOf, proxyOf, type S3Credentials, type StoreSettings } from '../settings.js'
import { storeError } from '../store-faults.js'
import { bucketUrl } from './address.js'
import { channelProvider } from './credentials-channel.js'
import { diagnoseRefusal, S3Failure } from './diagnosis.js'
import { type BodyBuffer, ConnectionPool, type HttpResponse, type ResponseHead } from './exchange.js'
import { amazonProvider, type CredentialsProvider, RoleCredentials } from './role-credentials.js'

export interface ClientOptions {
  /** Overrides the settings' timeout. A call is retried for this long, but an attempt that makes progress is never aborted. */
  timeoutMs?: number | undefined
  /** Used instead of Amazon's provider if the settings have no keys. */
  provider?: CredentialsProvider | undefined
  onRetry?: ((error: WalrusError) => void) | undefined
}

export interface S3Request<Result> {
  method: StoreMethod
  /** Used in messages. Relative to the prefix. */
  key: string
  /** Encoded, and relative to the bucket's URL. */
  target: string
  headers?: Record<string, string | number>
  body?: readonly Uint8Array[]
  onSent?: ((bytes: number) => void) | undefined
  signal: AbortSignal | undefined
  /** Returns the body's destination for a successful response, and undefined otherwise. */
  roomFor?(head: ResponseHead): BodyBuffer | undefined
  /** Returns undefined if the server rejected the request. Throws a `S3Failure` for an invalid response. */
  read(answer: HttpResponse): { result: Result } | undefined
}

const RETRY_MS_FIRST = 50
const RETRY_MS_MAX = 2000
const ERROR_BYTES_MAX = 64 * 1024
const VERBS: Readonly<Record<StoreMethod, string>> = { put: 'PUT', get: 'GET', list: 'GET', delete: 'DELETE' }

export class Requests {
  readonly #settings: StoreSettings
  readonly #url: URL
  readonly #timeoutMs: number
  readonly #credentials: Pick<RoleCredentials, 'get' | 'refused'>
  readonly #connections: ConnectionPool
  readonly #onRetry: ClientOptions['onRetry']
  readonly #closing = new AbortController()

  constructor(settings: StoreSettings, { timeoutMs = settings.timeoutMs, provider, onRetry }: ClientOptions) {
    const keys = credentialsOf(settings)
    const { credentialsChannel: channel, region } = settings
    this.#onRetry = onRetry
    this.#settings = settings
    this.#url = new URL(bucketUrl(settings))
    this.#timeoutMs = timeoutMs
    this.#credentials = keys
      ? { get: async () => keys, refused: () => {} }
      : new RoleCredentials(provider ?? (channel ? channelProvider(channel, timeoutMs) : amazonProvider(region)))
    this.#connections = new ConnectionPool(this.#url, proxyOf(settings))
  }

  async send<Result>(request: S3Request<Result>): Promise<Result> {
    const endMs = performance.now() + this.#timeoutMs
    for (let retries = 0; ; retries++) {
      try {
        return await this.#abortable(request.signal, (attempt) => this.#attempt(request, retries, attempt))
      } catch (failure) {
        if (!(failure instanceof S3Failure)) throw failure
        // Always retry once: the first attempt may have been a long transfer, or may have used a connection that was closed while idle.
        const mayRetry = failure.fault === 'transient' && (retries === 0 || performance.now() < endMs)
        const mayRenew = failure.fault === 'credentials' && retries === 0 && this.#settings.keys === undefined
        if (!mayRetry && !mayRenew) throw this.#errorOf(request, failure, retries + 1)
        this.#onRetry?.(this.#errorOf(request, failure, retries + 1))
      }
      const pauseMs = Math.random() * backoffMs(retries, RETRY_MS_FIRST, Math.min(RETRY_MS_MAX, this.#timeoutMs / 4))
      await this.#abortable(request.signal, ({ signal }) =>
        unlessAborted(signal, sleep(pauseMs, undefined, { signal })),
      )
    }
  }

  close(): void {
    this.#closing.abort(new WalrusError('CLOSED', `the client of ${this.#settings.url} is closed`))
    this.#connections.close()
  }

  /** Passes `work` a controller that aborts when the caller's signal does, or when the store closes. */
  async #abortable<Result>(
    signal: AbortSignal | undefined,
    work: (controller: AbortController) => Promise<Result>,
  ): Promise<Result> {
    const signals = signal === undefined ? [this.#closing.signal] : [signal, this.#closing.signal]
    for (const one of signals) one.throwIfAborted()
    const controller = new AbortController()
    const listeners = signals.map((one) => whenAborted(one, () => controller.abort(one.reason)))
    try {
      return await work(controller)
    } finally {
      for (const stopListening of listeners) stopListening()
    }
  }

  async #attempt<Result>(request: S3Request<Result>, retries: number, attempt: AbortController): Promise<Result> {
    const { signal } = attempt
    // Abandon a stalled first attempt early, and give retries more time in case the server is merely slow.
    const silenceMs = Math.ceil((this.#timeoutMs * (retries === 0 ? 1 : 2)) / 3)
    let awaited = "the credentials' provider"
    const watch = watchProgress(silenceMs, () =>
      attempt.abort(new S3Failure('transient', `${awaited} was silent for ${silenceMs} ms`)),
    )
    try {
      const credentials = await unlessAborted(signal, this.#credentials.get())
      awaited = 'the server'
      watch.progressed()
      countRequest(this.#settings.requests, request.method)
      const answer = await this.#connections.exchange({
        ...this.#sign(request, credentials),
        body: request.body ?? [],
        roomFor: (head) => request.roomFor?.(head) ?? { bytesMax: ERROR_BYTES_MAX },
        onProgress: watch.progressed,
        onSent: request.onSent,
        signal,
      })
      const accepted = request.read(answer)
      if (accepted !== undefined) return accepted.result
      const { accessKeyId, secretAccessKey, sessionToken } = credentials
      const secrets = [sessionToken, secretAccessKey, accessKeyId]
      const failure = diagnoseRefusal({
        ...answer,
        method: request.method,
        body: bodyText(answer),
        dateMs: Date.now(),
        secrets,
      })
      if (failure.fault === 'credentials') this.#credentials.refused(credentials)
      throw failure
    } finally {
      watch.stop()
    }
  }

  /** Signs a request without hashing its body, which is already protected by the signed `Content-MD5` header. */
  #sign({ method, target, headers }: S3Request<unknown>, credentials: S3Credentials) {
    const { host, pathname } = this.#url
    const path = pathname === '/' ? target.replace(/^\/?/, '/') : pathname + target
    const signed = aws4.sign(
      {
        service: 's3',
        region: this.#settings.region,
        method: VERBS[method],
        path,
        headers: { Host: host, ...headers, ...(method === 'put' && { 'X-Amz-Content-Sha256': 'UNSIGNED-PAYLOAD' }) },
      },
      credentials,
    )
    return { method: VERBS[method], path, headers: { ...signed.headers, 'User-Agent': 'walrus-log' } }
  }

  #errorOf({ method, key }: S3Request<unknown>, { fault, message, remedy }: S3Failure, attempts: number): WalrusError {
    const request = `${method.toUpperCase()} ${this.#settings.url}/${key} at ${this.#url.origin}`
    return storeError(fault, `${request} failed${attempts > 1 ? ` ${attempts} times` : ''}: ${message}; ${remedy}`)
  }
}

export const bodyText = ({ body }: HttpResponse): string =>
  Buffer.from(body.buffer, body.byteOffset, body.length).toString()

function watchProgress(limitMs: number, onSilence: () => void): { progressed(): void; stop(): void } {
  const limit = new TimeLimit(limitMs, performance.now())
  const check = (): void => {
    if (limit.check(performance.now()) <= 0) onSilence()
    else timer = setTimeout(check, limit.nextCheckMs(performance.now()))
  }
  let timer = setTimeout(check, limit.nextCheckMs(performance.now()))
  return { progressed: () => limit.progressed(performance.now()), stop: () => clearTimeout(timer) }
}
