import type { ActorEvent } from './kernel/events.js'
import type { Kernel } from './kernel/kernel.js'
import { kernelMaker, type PartOptions, SystemPart } from './system-part.js'
import type { MakeKernel, ThreadRuntime } from './threads/actor-thread.js'

/**
 * Makes this thread's part of a system: `wire` puts the kernel, made as it is told, between a transport and a loop. With
 * `tellsEvents`, thread 0 is told what the kernel reports.
 */
export function makePart<Runtime extends ThreadRuntime>(
  system: number,
  wire: (makeKernel: MakeKernel) => Runtime,
  options: Partial<PartOptions> & { tellsEvents?: boolean },
): { part: SystemPart; runtime: Runtime } {
  let kernel!: Kernel
  let part: SystemPart | undefined
  const tellThreadZero = (event: ActorEvent): void => {
    part?.transport.sendSystem(0, ['event', event])
  }
  const makeKernel = kernelMaker({
    onEvent: options.tellsEvents ? tellThreadZero : options.onEvent,
    onMade(made) {
      kernel = made
    },
  })
  const runtime = wire(makeKernel)
  part = new SystemPart(system, kernel, runtime, { methods: options.methods, onEvent: options.onEvent })
  return { part, runtime }
}
