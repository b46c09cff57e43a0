// Apart from listen.ts, whose declarations name types that are not published.

/** Options of `listenConsole`. */
export type ConsoleOptions = {
  /** Default: any free port. */
  port?: number | undefined
  /** The address to bind. There is no TLS, so prefer a tunnel to another address. Default: `'127.0.0.1'`. */
  host?: string | undefined
  /** Removes every action, for commands too. Default: false. */
  readOnly?: boolean | undefined
  /** Host names that requests may have, beside IP addresses and `localhost`. */
  allowedHosts?: readonly string[] | undefined
  /** Shown at the top of the page. Default: the log's directory. */
  title?: string | undefined
}

/** A console that listens. It keeps the process alive until it is closed. */
export interface ConsoleServer {
  /** The page. The URL has the token, so treat it as a password. */
  readonly url: string
  /** The port that it listens on. */
  readonly port: number
  /** Ends all requests, and stops listening. */
  close(): Promise<void>
  /** The same as `close`. */
  [Symbol.asyncDispose](): Promise<void>
}
