import type { Inbox, KernelServices } from '../kernel/contract.js'
import type { ActorMemory } from '../transport/actor-memory.js'
import { LaneTransport } from '../transport/lane-transport.js'
import type { RefCodec } from '../transport/sendable.js'
import { EventedLoop } from './evented-loop.js'
import type { Loop } from './loop.js'
import { ThreadServices, type Threads } from './thread-services.js'

/** One thread's kernel, as its thread drives it. */
export interface ThreadKernel extends Inbox, RefCodec {
  /** Whether its pinned actor may have left work behind, as after a kill or a failure. */
  hasAbandonedWork?(): boolean
  run(): void
  retire(): void
}

export type MakeKernel = (services: KernelServices) => ThreadKernel

/** One thread's kernel, transport and loop. */
export interface ThreadRuntime {
  kernel: ThreadKernel
  transport: LaneTransport
  loop: Loop
}

/** Connects a thread's kernel, transport and loop. `threads` is given the transport, because other threads use it to call thread 0. */
export function wireThread(
  memory: ActorMemory,
  thread: number,
  makeKernel: MakeKernel,
  parts: {
    threads: (transport: LaneTransport) => Threads
    walrus?: () => unknown
    /** Default: an evented loop that never blocks, as the application's threads need. */
    makeLoop?: (transport: LaneTransport, run: () => void) => Loop
  },
): ThreadRuntime {
  // The parts refer to each other. None of these callbacks runs before the kernel exists.
  let kernel: ThreadKernel | undefined
  const transport = new LaneTransport(
    memory,
    thread,
    {
      onMessage: (message, slot, life) => kernel!.onMessage(message, slot, life),
      onControl: (from, message) => kernel!.onControl(from, message),
      onThreadEnded: (ended, end, deadLetters) => kernel!.onThreadEnded(ended, end, deadLetters),
    },
    { addressOf: (value) => kernel!.addressOf(value), refTo: (address) => kernel!.refTo(address) },
  )
  const run = (): void => kernel!.run()
  const loop = parts.makeLoop?.(transport, run) ?? new EventedLoop(memory, transport, run)
  kernel = makeKernel(new ThreadServices(transport, loop, parts.threads(transport), parts.walrus))
  return { kernel, transport, loop }
}
