/** Returns a function that stops, and returns the longest delay of a timer. `monitorEventLoopDelay` would miss a stall at either end. */
export function watchStalls(tickMs: number): () => number {
  let longestMs = 0
  let lastMs = performance.now()
  const tick = (): void => {
    const nowMs = performance.now()
    longestMs = Math.max(longestMs, nowMs - lastMs - tickMs)
    lastMs = nowMs
  }
  const timer = setInterval(tick, tickMs)
  return () => {
    clearInterval(timer)
    tick()
    return longestMs
  }
}
