/** Windows has no process groups. There, Node puts the processes that it starts in a job object, which ends them when Node ends. */
export const HAS_GROUPS = process.platform !== 'win32'

/** Ends a handler's process, and the processes that it has started. */
export function killGroup(pid: number): void {
  try {
    process.kill(HAS_GROUPS ? -pid : pid, 'SIGKILL')
  } catch {
    // All have ended already.
  }
}
