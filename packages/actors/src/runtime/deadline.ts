import { clearTimeout, setTimeout } from './timers.js'

/** Whether the promise was resolved in that time. Rejects as it does. Keeps the process alive meanwhile. */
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
