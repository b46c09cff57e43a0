import { SharedMemory } from '../../runtime/memory/shared-memory.js'
import { THREAD_STOPPED, threadData, threadPort } from '../../runtime/threads/start-thread.js'
import type { MakeDestination } from '../common/destination.js'
import { thisMachine } from '../common/machine.js'
import { LargeBatches } from '../lanes/large-batches.js'
import { ForwardingLoop } from './forwarding-loop.js'
import type { ForwardingThreadData } from './messages.js'

// The entry point of the forwarding thread. It runs an event loop, because it waits for sockets.
const { writer, buffers, destination: place, control, resume, largeBatches: held } = threadData<ForwardingThreadData>()

async function run(): Promise<void> {
  const { default: makeDestination } = (await import(/* webpackIgnore: true */ place.module)) as {
    default: MakeDestination
  }
  const destination = makeDestination(place.data)
  const memory = new SharedMemory(buffers)
  const largeBatches = new LargeBatches(memory, writer, held)
  const loop = new ForwardingLoop({ memory, writer, destination, control, largeBatches, machine: thisMachine })
  loop.begin(resume)
  await loop.stopped
  await destination.close()
  largeBatches.close()
  control.close()
  threadPort().postMessage(THREAD_STOPPED)
}

void run()
