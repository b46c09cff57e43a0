// A denial occurs when a secured cluster rejects a client, or a client rejects a node. The call has no effect, and retrying is futile.

import { systemErrorCode, WalrusError } from './errors.js'

export const DENIAL_CODES = ['UNAUTHENTICATED', 'FORBIDDEN', 'UNTRUSTED_NODE'] as const

export const isDenial = (error: unknown): error is WalrusError =>
  (DENIAL_CODES as readonly string[]).includes(systemErrorCode(error))

/** The error for a denied operation whose earlier attempt was sent but never answered. */
export const deniedInDoubt = (what: string, denial: WalrusError): WalrusError =>
  new WalrusError(
    'UNKNOWN_OUTCOME',
    `${what} may or may not have succeeded, because it was sent before this client was refused: ${denial.message}`,
    { cause: denial },
  )
