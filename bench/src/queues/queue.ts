/** A job of about 200 bytes. */
export interface Job {
  id: number
  tenant: string
  text: string
}

/** One process's connection to a queue that all processes use. */
export interface Queue {
  /** Resolves when the job is on disk. */
  add(job: Job): Promise<unknown>
  /** Starts to handle jobs, at least once each. */
  work(handle: (job: Job) => void): void
  /** Whether all completions are stored. */
  isSettled?(): Promise<boolean>
}

export interface QueuePlace {
  directory: string
  /** The server's port on loopback, if there is a server. */
  port: number
  /** The folder in which the peer's packages are installed, or the root of Walrus's build. */
  packages: string
}

/** How many processes use a queue that is shared. */
export const PROCESSES = 4
/** How many done jobs are kept, with their ids and results. */
export const JOBS_KEPT = 100_000
/** What a handler returns where results are stored. */
export const resultOf = ({ id }: Job): object => ({ pages: id % 100 })
/** How many jobs a worker takes at once. */
export const JOBS_AT_ONCE = 100
