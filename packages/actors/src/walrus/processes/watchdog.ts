// A thread in a handler's process, which ends that process even while native code hangs: if the parent is gone, if it uses too much memory, or
// if it is too blocked to begin its next call.

// biome-ignore lint/style/noRestrictedImports: it only wraps a pipe to the parent
import { Socket } from 'node:net'
import { threadData, threadPort } from '../../runtime/threads/start-thread.js'
import { setInterval } from '../../runtime/timers.js'
import { killGroup } from './kill-group.js'
import { LIFELINE_FD, type WatchdogData } from './messages.js'

const MEMORY_CHECK_MS = 100

const { memoryBytesMax, begun } = threadData<WatchdogData>()
const end = (): void => killGroup(process.pid)
const lifeline = new Socket({ fd: LIFELINE_FD, readable: true, writable: true })
const endBecause = (why: string): void => void lifeline.end(why, end)

lifeline.on('error', end).on('close', end)
lifeline.on('data', (counts: Buffer) => {
  if (counts.at(-1) === Atomics.load(begun, 0))
    endBecause('it was blocked by work that an earlier call had left behind')
})

if (memoryBytesMax > 0)
  setInterval(() => {
    const bytes = process.memoryUsage.rss()
    if (bytes > memoryBytesMax) endBecause(`it used ${bytes} bytes of memory, and memoryBytesMax is ${memoryBytesMax}`)
  }, MEMORY_CHECK_MS)

threadPort().postMessage('watching')
