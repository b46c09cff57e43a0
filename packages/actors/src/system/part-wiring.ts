import type { ActorEvent } from './kernel/events.js'
import type { Kernel } from './kernel/kernel.js'
import { kernelMaker, type PartOptions, SystemPart } from './system-part.js'
import type { MakeKernel, ThreadRuntime } from './threads/wire-thread.js'

/**
 * Creates this thread's part of a system. `wire` creates the kernel with `makeKernel`, and connects it to a transport and a loop. With
 * `tellsEvents`, the kernel's events are sent to thread 0.
 */
export function makePart<Runtime extends ThreadRuntime>(
  system: number,
  wire: (makeKernel: MakeKernel) => Runtime,
  options: Partial<PartOptions> & { tellsEvents?: boolean },
): { part: SystemPart; runtime: Runtime } {
  let kernel!: Kernel
  let part: SystemPart | undefined
  const sendToThreadZero = (event: ActorEvent): void => {
    part?.transport.sendSystem(0, ['event', event])
  }
  const makeKernel = kernelMaker({
    onEvent: options.tellsEvents ? sendToThreadZero : options.onEvent,
    onMade(made) {
      kernel = made
    },
  })
  const runtime = wire(makeKernel)
  part = new SystemPart(system, kernel, runtime, { methods: options.methods, onEvent: options.onEvent })
  return { part, runtime }
}
