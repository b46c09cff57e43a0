/** A child process of a handler with `isolation: 'process'`. */
export interface HandlerProcess {
  /** Its process id. */
  pid: number
  /** Names the group or the queue whose handler it runs. */
  handler: string
  /** It is busy while it runs a call. */
  state: 'loading' | 'idle' | 'busy' | 'stopping'
  /** How many calls it has been sent. */
  calls: number
}

/** This thread's, for `inspect()`. */
export const handlerProcesses = new Set<() => HandlerProcess>()
