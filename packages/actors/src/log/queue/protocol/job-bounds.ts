// What a job's own thread and the queue's service both need. Every program loads `messages.ts`, so it is not there.

export const SAVED_BYTES_MAX = 16 * 1024
/** A hundred years. */
export const DELAY_MS_MAX = 100 * 365 * 86_400_000
export const DELAY_WORDS = `a number of milliseconds from 0 to ${DELAY_MS_MAX}`
export const isDelay = (ms: unknown): ms is number => typeof ms === 'number' && ms >= 0 && ms <= DELAY_MS_MAX

/** Copies a note's bytes. A slice of `Buffer`'s pool would be cloned with the whole pool, which the service's cache would then keep. A `Buffer` is packed faster. */
export const ownBytes = (bytes: Uint8Array): Buffer => Buffer.from(new Uint8Array(bytes).buffer)
