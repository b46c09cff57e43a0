// Checks whether a store can hold a log. Each run writes its own keys under `checks/`, and deletes them afterwards.

import { isWalrusError } from '@walrus-log/core'
import { EXTENT_BYTES_MAX, type ObjectStore } from './object-store.js'
import { faultOf, RAISE_BODY_LIMIT, storeError } from './store-faults.js'

export const CHECKS_PREFIX = 'checks/'

export interface CheckOptions {
  url: string
  random?: (() => number) | undefined
  nowMs?: (() => number) | undefined
  signal?: AbortSignal | undefined
}

export interface CheckStep {
  name: string
  ok: boolean
  ms: number
  /** The observed result, or the error message. */
  detail: string
}

export interface CheckReport {
  ok: boolean
  /** Omits steps that were skipped after a failure. */
  steps: CheckStep[]
}

/**
 * The number of concurrent races, each between two writers. SeaweedFS 4.09 let both writers win in 61 of 64 such races. More writers per
 * key would add little and take longer: SeaweedFS 4.18 makes each additional loser wait at least 2 s for a lock.
 */
const RACES_PER_ROUND = 16
const ROUNDS_IN_REPORT = 3
const SAMPLE_BYTES = 256 * 1024

/** Rejects with the fault `unsupported` if two conditional writes of one key both succeed, as such a store cannot fence a writer. */
export async function requireAtomicWrites(store: ObjectStore, options: CheckOptions): Promise<void> {
  const check = new Check(store, options)
  try {
    await check.reach()
    await check.writeTwice()
    await check.race(1)
  } catch (error) {
    await check.removeAll().catch(() => {})
    throw error
  }
  // A failed cleanup only leaves harmless objects behind. Rethrow a permanent error, though: the store must permit deletions.
  await check.removeAll().catch((error: unknown) => {
    if (isPermanent(error)) throw error
  })
}

/** Tests every operation that a log needs. Store failures are reported as failed steps, not thrown. */
export async function checkStore(store: ObjectStore, options: CheckOptions): Promise<CheckReport> {
  const { nowMs = () => performance.now() } = options
  const check = new Check(store, options)
  const steps: CheckStep[] = []
  const step = async (name: string, run: () => Promise<string>): Promise<boolean> => {
    const startMs = nowMs()
    const outcome = await run().then(
      (detail) => ({ ok: true, detail }),
      (error: unknown) => {
        if (!isWalrusError(error) || faultOf(error) === undefined) throw error
        return { ok: false, detail: error.message }
      },
    )
    steps.push({ name, ms: Math.round(nowMs() - startMs), ...outcome })
    return outcome.ok
  }
  try {
    if ((await step('bucket', () => check.reach())) && (await step('write', () => check.write()))) {
      await step('read', () => check.read())
      await step('range', () => check.readRange())
      if (await step('conditional write', () => check.writeTwice())) {
        await step('racing writes', () => check.race(ROUNDS_IN_REPORT))
      }
      await step('large write', () => check.writeLarge())
      await step('list', () => check.list())
      await step('delete', () => check.delete())
    }
  } finally {
    await check.removeAll().catch(() => {})
  }
  return { ok: steps.every(({ ok }) => ok), steps }
}

class Check {
  readonly #store: ObjectStore
  readonly #url: string
  readonly #signal: AbortSignal | undefined
  readonly #prefix: string
  /** Keys that may exist. */
  readonly #written = new Set<string>()
  /** Keys that are known to exist. */
  readonly #stored = new Set<string>()

  constructor(store: ObjectStore, { url, random = Math.random, signal }: CheckOptions) {
    this.#store = store
    this.#url = url
    this.#signal = signal
    this.#prefix = `${CHECKS_PREFIX}${Math.floor(random() * 2 ** 48).toString(36)}-`
  }

  /** Must run first, because some servers create a missing bucket on the first write. */
  async reach(): Promise<string> {
    await this.#store.list(this.#prefix, { keysMax: 1, signal: this.#signal })
    return 'the bucket exists, and accepts the credentials'
  }

  async write(): Promise<string> {
    await this.#put('sample', sample(), false)
    return `stored ${SAMPLE_BYTES / 1024} KiB`
  }

  async writeLarge(): Promise<string> {
    await this.#put('large', new Uint8Array(EXTENT_BYTES_MAX), false).catch((error: Error) => {
      // Suggest raising the body limit: a proxy that rejects a large body may close the connection before we can read its response.
      throw faultOf(error) === 'transient'
        ? storeError('transient', `${error.message}. If this persists: ${RAISE_BODY_LIMIT}`, error)
        : error
    })
    return `stored ${EXTENT_BYTES_MAX / 2 ** 20} MiB, the size of a log's largest data objects`
  }

  async read(): Promise<string> {
    if (!isSame(await this.#get('sample'), sample())) throw this.#refusal('does not return an object as it was written')
    if ((await this.#get('missing')) !== undefined) throw this.#refusal('returns an object that was never written')
    return 'a new object reads back at once, and a missing one is reported as missing'
  }

  async readRange(): Promise<string> {
    const range = { position: 100_001, length: 1000 }
    const expected = sample().subarray(range.position, range.position + range.length)
    if (!isSame(await this.#get('sample', range), expected)) throw this.#refusal('returns the wrong bytes for a range')
    return 'a range has the right bytes'
  }

  async writeTwice(): Promise<string> {
    await this.#put('twice', Uint8Array.of(1))
    if (
      (await this.#put('twice', Uint8Array.of(2))) === 'stored' ||
      !isSame(await this.#get('twice'), Uint8Array.of(1))
    ) {
      throw this.#refusal('ignores If-None-Match, so two writers could overwrite each other')
    }
    return 'If-None-Match protects an existing object'
  }

  async race(rounds: number): Promise<string> {
    let races = 0
    for (let round = 0; round < rounds; round++) {
      const errors = await errorsOf(
        Array.from({ length: RACES_PER_ROUND }, (_, at) => this.#raceFor(`race-${round}-${at}`)),
      )
      // A race that ended in an error proves nothing, so it is not counted. Fail if most did, or if an error is permanent.
      if (errors.length > RACES_PER_ROUND / 2 || errors.some(isPermanent)) throw mostSevere(errors)
      races += RACES_PER_ROUND - errors.length
    }
    return `none of ${races} races for a key had two winners`
  }

  async list(): Promise<string> {
    const listed = await this.#listAll()
    if ([...this.#stored].some((key) => !listed.has(key))) throw this.#refusal('leaves new objects out of its listings')
    return `all ${this.#stored.size} new objects are listed, across pages`
  }

  async delete(): Promise<string> {
    await this.removeAll()
    if ((await this.#get('sample')) !== undefined) throw this.#refusal('still returns a deleted object')
    return 'the objects of this check are deleted'
  }

  /** Deletes every key that the check may have written, even after an abort. */
  async removeAll(): Promise<void> {
    await allSucceed([...this.#written].map((key) => this.#store.delete(key).then(() => this.#written.delete(key))))
  }

  /** Runs one race. It may have no winner, because a writer whose response was lost retries and then finds that the object exists. */
  async #raceFor(name: string): Promise<void> {
    const writes = [1, 2].map((writer) => this.#put(name, Uint8Array.of(writer)))
    await allSucceed(writes)
    if ((await Promise.all(writes)).every((result) => result === 'stored')) {
      throw this.#refusal('let two conditional writes of one key succeed, so two writers could overwrite each other')
    }
  }

  async #listAll(): Promise<Set<string>> {
    const keys = new Set<string>()
    let from: string | undefined
    do {
      const page = await this.#store.list(this.#prefix, { from, keysMax: 10, signal: this.#signal })
      for (const { key } of page.objects) keys.add(key)
      from = page.next
    } while (from !== undefined)
    return keys
  }

  async #put(name: string, bytes: Uint8Array, ifAbsent = true): Promise<'stored' | 'exists'> {
    const key = this.#prefix + name
    this.#written.add(key)
    const result = await this.#store.put(key, [bytes], { ifAbsent, signal: this.#signal })
    this.#stored.add(key)
    return result
  }

  #get(name: string, range?: { position: number; length: number }): Promise<Uint8Array | undefined> {
    return this.#store.get(this.#prefix + name, { range, bytesMax: SAMPLE_BYTES, signal: this.#signal })
  }

  #refusal(what: string): Error {
    return storeError('unsupported', `the store of ${this.#url} ${what}; upgrade its server, or use another store`)
  }
}

/** The pattern repeats every 251 bytes, a prime, so that a read at the wrong position returns different bytes. */
const sample = (): Uint8Array => new Uint8Array(SAMPLE_BYTES).map((_, at) => at % 251)

const isSame = (bytes: Uint8Array | undefined, expected: Uint8Array): boolean =>
  bytes !== undefined && Buffer.compare(bytes, expected) === 0

/** Waits for all calls, so that no write is in flight when its key is deleted. */
async function errorsOf(calls: Promise<unknown>[]): Promise<unknown[]> {
  return (await Promise.allSettled(calls)).flatMap((result) => (result.status === 'rejected' ? [result.reason] : []))
}

async function allSucceed(calls: Promise<unknown>[]): Promise<void> {
  const errors = await errorsOf(calls)
  if (errors.length > 0) throw mostSevere(errors)
}

const isPermanent = (error: unknown): boolean => faultOf(error) !== 'transient'

const mostSevere = (errors: unknown[]): unknown => errors.find(isPermanent) ?? errors[0]
