import { callsTable } from '../../cases/actors-calls.js'
import type { Results } from '../results.js'
import { conditionsOfPart, NOT_MEASURED } from './sections.js'

export function callsSection(part: Results['calls']): string {
  const figures =
    part === undefined
      ? [NOT_MEASURED]
      : [callsTable(part.runs).trimEnd(), conditionsOfPart(part, part.runs['quiet-rate'].walrus.length)]
  return ['## Calls to an actor', WHAT, ...figures, WHY, METHOD].join('\n\n')
}

const WHAT = `The main thread calls an actor in another thread, or an [\`'idle'\` pool](../guide/actor-threads.md) of two. The same calls go through piscina, and through comlink, which has no pool.
Higher is better for calls/s, and lower for the other figures. Losses are bold. The README shows the rate of one caller, alone and beside a busy process.`

const WHY = `Walrus's lead depends on a free core for each thread, and on calls that follow each other closely. A thread then finds its next message by polling shared memory, and need not be woken. So the lead is largest where waking an idle core is slow, as in this virtual machine.

- **Beside a busy process**, both threads share a core and sleep between calls, so most of the time goes to the kernel. Both libraries' threads block in \`Atomics.wait\`. But an actor's thread needs a timeout, so that its timers and sockets keep running, and setting that timer is slow in a virtual machine. A timeout that is long enough to be cheap would delay the thread's timers.
  On a shared core, a moved buffer is also slower than piscina's, because its port and its lane each wake the receiver.
- **At 1,000 calls a second**, the threads of all three libraries sleep between calls, and each call must wake them.
- **Behind a long call**, the short calls themselves take 20 ms in either pool. In Walrus, each also passes through the pool's router.`

const METHOD = `### How the calls are compared

- **The calls** add two numbers, or change one byte of a buffer that is [moved](../guide/actor-threads.md#move-a-buffer) in both directions. Each answer is checked. Nothing is written to disk.
- **Each library has its own process**, and they take turns in short slices. After one untimed round, the rounds alternate their order. A round's result is the median of its slices.
- **CPU time** is that of the whole process. The paced caller sleeps on Node's shortest timer before each call, so its CPU time includes that timer.
- **The busy process** computes without a pause, and so occupies one core.
- **In the pool**, the long and short calls block their thread, and the aborted calls compute. Walrus cancels those through \`askSignal()\`, while piscina ends its threads and starts new ones.`
