import { clearTimeout, setTimeout } from './timers.js'

/** Returns whether the promise resolved before the deadline, and propagates its rejection. Keeps the process alive while it waits. */
export async function withinDeadline(promise: Promise<unknown>, deadlineMs: number): Promise<boolean> {
  let timer: NodeJS.Timeout | undefined
  const late = new Promise<false>((resolve) => {
    timer = setTimeout(resolve, deadlineMs, false)
  })
  try {
    return await Promise.race([promise.then(() => true), late])
  } finally {
    clearTimeout(timer)
  }
}
