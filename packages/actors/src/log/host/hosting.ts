import { loadPart } from '../../runtime/load-part.js'
import { SharedMemory } from '../../runtime/memory/shared-memory.js'
import { SystemHost } from '../../runtime/system/system-host.js'
import { claimClient, LogClient, openClient } from '../client/log-client.js'
import { ForwardingThread } from '../forward/forwarding-thread.js'
import { InlineTurns } from '../lanes/inline-turns.js'
import { thisMachine } from '../shared/machine.js'
import type { FilledOpenOptions } from '../shared/options.js'
import { WriterGroup } from '../write/writer-group.js'
import type { StartWriter } from '../write/writer-threads.js'
import { answerAttachedThreads } from './answer-threads.js'
import { ForwardingHost } from './forwarding-host.js'
import { Host } from './host.js'
import type { LogHost } from './log-host.js'
import { ReadOnlyHost } from './read-only-host.js'

// Code that only the opener of a log needs. It is loaded when a log is opened, so that attached threads do not load
// it. It is loaded as a whole, because Node never tries again to load a module that once found no free descriptor.

/** Opens the log below `root`, and answers attached threads from then on. */
export async function hostLog(root: string, given: FilledOpenOptions): Promise<{ client: LogClient; host: LogHost }> {
  const turns = given.writers === 'inline' && !given.readOnly ? new InlineTurns() : undefined
  // This thread is one, however many there might be.
  const options = turns === undefined ? given : { ...given, writerThreadsMax: 1 }
  const startWriter = turns === undefined ? startThreads : await startInline(turns)
  const memory = SharedMemory.allocate(options.laneBytesMax)
  const { destination, onEvent } = options
  const host =
    destination === undefined
      ? await (options.readOnly ? ReadOnlyHost : Host).open(root, memory, options, startWriter)
      : new ForwardingHost({
          memory,
          name: destination.name,
          start: (start) => new ForwardingThread(start, destination),
          machine: thisMachine,
          onEvent,
        })
  const client = new LogClient(memory, claimClient(memory), host, turns)
  host.begin(client)
  openClient(memory, client.client)
  answerAttachedThreads(client, host)
  return { client, host }
}

const startThreads: StartWriter = (start) => new WriterGroup(start)

/** Only there the opener's thread needs what writes. */
async function startInline(turns: InlineTurns): Promise<StartWriter> {
  const { InlineWriter } = await loadPart(() => import('../write/inline-writer.js'))
  return (start) => new InlineWriter(start, turns)
}

/** The actors beside the log. No other thread is started before there is one. */
export function hostActors(options: FilledOpenOptions, log: LogHost): SystemHost {
  const host = new SystemHost({ ...options.actors, onEvent: options.onEvent })
  host.inspectLog = () => log.inspect()
  return host
}
