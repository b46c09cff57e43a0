// What a handler gets and returns, in the worker's thread or in one of its own. Such a thread loads nothing else of the queue.

import { invalidOption, Region, WalrusError } from '@walrus-log/core'
import { noteCopy } from '../../runtime/copies.js'
import { packValue, type ValueCodec } from '../values/codec.js'
import { parseJson } from '../values/json.js'
import { unpack } from '../values/msgpack.js'
import { DELAY_WORDS, isDelay, ownBytes, SAVED_BYTES_MAX } from './protocol/job-bounds.js'
import { PROGRESS_BYTES_MAX, RESULT_BYTES_MAX } from './protocol/messages.js'
import type { WorkContext } from './queue-options.js'

/** A `JobRun`, or its stand-in in a job's own thread. Values are in msgpack. */
export interface RunLink {
  readonly id: string
  readonly tenant: string | undefined
  readonly attempt: number
  readonly saved: Uint8Array | undefined
  readonly signal: AbortSignal
  setProgress(progress: Uint8Array): void
  postpone(ms: number): void
  save(state: Uint8Array): Promise<void>
}

const SIGNAL_OF = Symbol('signalOf')
type SignalSource = { [SIGNAL_OF](): AbortSignal }
/** All contexts share this getter. With one of its own, each would be a dictionary. */
const SIGNAL = {
  enumerable: true,
  configurable: true,
  get(this: SignalSource): AbortSignal {
    return this[SIGNAL_OF]()
  },
}

export function contextOf(run: RunLink, walrus: unknown): WorkContext {
  const { saved } = run
  // V8 would leave its fast path to name a function that is written under a symbol.
  const signalOf = (): AbortSignal => run.signal
  const context = {
    id: run.id,
    tenant: run.tenant,
    attempt: run.attempt,
    walrus,
    saved: saved === undefined ? undefined : unpack(saved),
    progress: (value: unknown): void => run.setProgress(packWithin(PROGRESS_BYTES_MAX, value, 'progress')),
    postpone: (ms: number): void => {
      if (!isDelay(ms)) throw invalidOption('ms', DELAY_WORDS, ms)
      run.postpone(ms)
    },
    save: (state: unknown): Promise<void> => save(run, state),
    [SIGNAL_OF]: signalOf,
  }
  return Object.defineProperty(context, 'signal', SIGNAL) as typeof context & WorkContext
}

function save(run: RunLink, state: unknown): Promise<void> {
  try {
    const saving = run.save(packWithin(SAVED_BYTES_MAX, state, 'state'))
    // A deploy must not end the process of a handler that does not await its saves.
    saving.catch(() => {})
    return saving
  } catch (error) {
    return Promise.reject(error)
  }
}

function packWithin(bytesMax: number, value: unknown, name: string): Uint8Array {
  const bytes = packValue(value, 'msgpack', name)
  if (bytes.length <= bytesMax) return new Uint8Array(bytes)
  const message = `${name} must be a value of at most ${bytesMax} bytes in msgpack; got ${bytes.length} bytes, so keep the data elsewhere`
  throw new WalrusError('INVALID_ARGUMENT', message, { field: name })
}

/** V8 keeps arrays up to this size on its heap. Asking for their `buffer` moves them, which is far slower than a copy. */
const ON_HEAP_BYTES = 64

function asBuffer(bytes: Uint8Array): Buffer {
  if (Buffer.isBuffer(bytes)) return bytes
  return bytes.length <= ON_HEAP_BYTES ? Buffer.from(bytes) : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
}

export function decodeValue(codec: ValueCodec, bytes: Uint8Array | null): unknown {
  if (bytes === null) return null
  // A region costs more than parsing a small input.
  if (codec.name === 'json') return parseJson(asBuffer(bytes).toString())
  const region = Region.allocate(bytes.length)
  region.put(0, bytes)
  noteCopy(bytes.length)
  return codec.decode(region, 0, bytes.length)
}

/** Returns the error instead if the result cannot be stored. The work is done then, so another attempt would only repeat it. */
export function encodeResult(codec: ValueCodec, result: unknown): Uint8Array | null | WalrusError {
  if (result === undefined) return null
  let bytes: Uint8Array
  try {
    bytes = codec.encode(result)
  } catch (cause) {
    const message = `the handler has finished, but its result does not fit the codec '${codec.name}'; return plain data, or nothing`
    return new WalrusError('INVALID_ARGUMENT', message, { cause })
  }
  if (bytes.length <= RESULT_BYTES_MAX) return ownBytes(bytes)
  const message = `the job's result has ${bytes.length} bytes, and the limit is ${RESULT_BYTES_MAX}; store it elsewhere, and return where`
  return new WalrusError('RECORD_TOO_LARGE', message)
}
