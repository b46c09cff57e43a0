import { isWalrusError, WalrusError } from '@walrus-log/core'

/**
 * Why a call to the store failed. Only a `transient` fault is expected to clear by itself. `damaged`: an object does not have the expected
 * size. `unsupported`: the server lacks a feature, or is not an S3 server.
 */
export type StoreFault =
  'transient' | 'credentials' | 'permission' | 'bucket' | 'region' | 'clock' | 'certificate' | 'damaged' | 'unsupported'

/** Stores the fault as an own property of the error, so that `encodeError` carries it to other threads. */
export function storeError(fault: StoreFault, message: string, cause?: unknown): WalrusError {
  return Object.assign(new WalrusError('STORE_UNAVAILABLE', message, { cause }), { fault })
}

/** Undefined if the error did not come from the store. */
export function faultOf(error: unknown): StoreFault | undefined {
  if (!isWalrusError(error) || error.code !== 'STORE_UNAVAILABLE') return undefined
  return (error as { fault?: StoreFault }).fault ?? 'transient'
}

export const RAISE_BODY_LIMIT =
  "a log writes objects of up to 16 MiB, so raise the limit on request bodies in the server or its proxy, such as nginx's client_max_body_size"
