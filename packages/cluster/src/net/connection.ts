// What a link runs on: a socket, with what TLS has established about it.

import type { Socket } from 'node:net'
import { errorsOf, isError, systemErrorCode, type WalrusError } from '@walrus-log/core'

/** After so long without traffic, the system checks whether the other host is still there. */
export const KEEP_ALIVE_MS = 10_000

export interface Connection {
  readonly socket: Socket
  readonly isSecure: boolean
  /** The other side has a certificate of the derived CA with this key. */
  readonly caKey?: string | undefined
  /** The token to present. Only a connection to a verified node has one. */
  readonly token?: string | undefined
}

/** Why a connection ended: nothing listens there, the listener is not a node, the host's name is unknown, or the connection was lost. */
export type Ending = 'nobody' | 'stranger' | 'nameless' | 'lost'

/** A dial calls exactly one of these. Only `onConnected` may be called before the dial returns, with a socket that is still connecting. */
export interface DialEvents {
  onConnected(connection: Connection): void
  /** `denial` is `UNAUTHENTICATED` or `UNTRUSTED_NODE`. Without one, another attempt may succeed. */
  onFailed(ending: Ending, denial?: WalrusError): void
}

/** Starts to connect, and returns a function that cancels the attempt. */
export type Dial = (events: DialEvents) => () => void

export const plainConnection = (socket: Socket): Connection => ({ socket, isSecure: false })

export function endingOf(error: unknown): Ending {
  // Of a name with several addresses, the last one counts.
  const last = (isError(error) && errorsOf(error)?.at(-1)) || error
  if (systemErrorCode(last) === 'ECONNREFUSED') return 'nobody'
  return systemErrorCode(last) === 'ENOTFOUND' ? 'nameless' : 'lost'
}
