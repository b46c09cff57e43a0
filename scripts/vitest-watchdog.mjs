// A thread that ends a test process whose main thread spins or blocks, because Vitest's timers cannot fire there. Each message from
// vitest-hangs.mjs either replaces the deadline, or lists the child processes that must end too.

import { writeSync } from 'node:fs'
import { parentPort } from 'node:worker_threads'

/** @type {NodeJS.Timeout | undefined} */
let timer
/** @type {number[]} */
let childPids = []

/** @param {string} what @param {number} limitMs */
function expire(what, limitMs) {
  try {
    writeSync(2, `\nKilling the test process, which has been stuck for ${limitMs / 1000} s in ${what}\n`)
  } finally {
    // A negative id names the process group of a detached child.
    for (const pid of [...childPids.flatMap((pid) => [-pid, pid]), process.pid]) {
      try {
        process.kill(pid, 'SIGKILL')
      } catch {
        // The child has exited, or leads no group.
      }
    }
  }
}

parentPort?.on('message', (/** @type {{ what: string, limitMs: number } | number[]} */ message) => {
  if (Array.isArray(message)) childPids = message
  else {
    clearTimeout(timer)
    timer = setTimeout(expire, message.limitMs, message.what, message.limitMs)
  }
})
