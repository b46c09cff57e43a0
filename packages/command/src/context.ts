// The streams, environment and interrupt signal that a subcommand receives. Tests pass their own.

import type { Credentials } from '@walrus-log/cluster/internal/security/access.js'
import { EXIT_INTERRUPTED } from './exit-code.js'
import { Interrupts } from './interrupts.js'
import type { GivenCredentials } from './options/hints.js'
import { Output } from './output/output.js'

/** What a subcommand has to work with. */
export interface CommandContext {
  /** For the commands that messages suggest. Set when the command line has been parsed. */
  givenCredentials?: GivenCredentials
  stdout: Output
  stderr: Output
  env: NodeJS.ProcessEnv
  /**
   * Aborted by the first Ctrl-C. A second one, which is no echo of it, ends the process at once. A server also stops in order when its terminal
   * closes.
   */
  interruptible(kind?: 'server'): AbortSignal
}

export function createContext(): CommandContext {
  const { env } = process
  return {
    stdout: new Output(process.stdout, env),
    stderr: new Output(process.stderr, env),
    env,
    interruptible(kind) {
      const controller = new AbortController()
      const interrupts = new Interrupts()
      const interrupt = () => {
        const meaning = interrupts.take(performance.now())
        if (meaning === 'stop') controller.abort()
        if (meaning === 'now') process.exit(EXIT_INTERRUPTED)
      }
      process.on('SIGINT', interrupt)
      process.on('SIGTERM', interrupt)
      if (kind === 'server') process.on('SIGHUP', interrupt)
      return controller.signal
    },
  }
}

/** Options that every subcommand has. */
export interface CommonOptions {
  dir: string
  namespace?: string
  /** Addresses of a cluster, in place of these two; and the seconds that each call waits for it. */
  cluster?: string[]
  timeout?: number | undefined
  credentials?: Credentials | undefined
  json?: boolean
  verbose?: boolean
}
