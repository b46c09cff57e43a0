import type { SetUpTools } from './set-up/tools.js'
import type { Workload } from './workload.js'

/** A system that is benchmarked against the log. Peers are defined in `peer/`. */
export interface Peer {
  /** The name for `--only`. */
  name: string
  title: string
  /** Text for the page: how the peer is configured. */
  about: string
  /** Installs and builds the peer, once. Throws `SetUpError` on failure. */
  setUp(tools: SetUpTools): Promise<InstalledPeer>
}

export interface InstalledPeer {
  version: string
  /** Why the peer cannot meet this workload's requirements, or undefined if it can. */
  unable?(workload: Workload): string | undefined
  /** The workload's durability and depth, in terms of the peer's own options. */
  settings(workload: Workload): string
  /** Folder with the peer's Node packages. For the log, the root of its build. */
  packages?: string
  /** Overrides the default warm-up time, for a peer whose JIT needs longer. */
  warmUpSeconds?: number
  /** The driver's command. The assignment's path is appended to it. */
  driver: Command | ((workload: Workload) => Command)
  /** The server to start before the driver, with its files under `directory`. */
  server?(workload: Workload, directory: string, port: number): ServerPlan
}

export interface Command {
  file: string
  arguments: string[]
  environment?: Record<string, string>
  /** Runs the command as this user. Needs root. */
  user?: { uid: number; gid: number } | undefined
  /** The signal that ends the process at once. Default: `SIGKILL`. */
  killSignal?: NodeJS.Signals
}

export interface ServerPlan {
  command: Command
  /** Runs before the server starts. */
  before?(): Promise<void>
  /** Polled until it returns true. By default, a server is ready once it accepts connections on `port`. */
  isReady?(port: number): Promise<boolean>
}
