// These types are separate from listen.ts, whose declarations refer to unpublished types.

import type { Decode } from '../decode-types.js'

/** Options of `listenConsole`. */
export type ConsoleOptions = {
  /** The port to listen on. Default: any free port. */
  port?: number | undefined
  /**
   * The address to bind. There is no TLS, so one beyond loopback is refused with `INVALID_ARGUMENT`; use a tunnel for remote access.
   * Default: `'127.0.0.1'`.
   */
  host?: string | undefined
  /** Allows a `host` beyond loopback, where the token and the records cross the network unencrypted. Default: false. */
  insecure?: boolean | undefined
  /** Disables all actions, including those requested by `walrus` commands. Default: false. */
  readOnly?: boolean | undefined
  /** Host names to accept in addition to IP addresses and `localhost`. Default: none. */
  allowedHosts?: readonly string[] | undefined
  /** Shown at the top of the page. Default: the log's directory. */
  title?: string | undefined
  /** Shows and searches the values of `'bytes'` topics in a format of yours. Default: they are shown as text or hex. */
  decode?: Decode | undefined
}

/** A listening console. It keeps the process alive until it is closed. */
export interface ConsoleServer {
  /** The page's URL. It contains the token, so treat it as a password. */
  readonly url: string
  /** The port that the console listens on. */
  readonly port: number
  /** Ends all requests, and stops listening. */
  close(): Promise<void>
  /** The same as `close`. */
  [Symbol.asyncDispose](): Promise<void>
}
