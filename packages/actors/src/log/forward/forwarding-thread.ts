import { MessageChannel, type MessagePort, receiveMessageOnPort } from 'node:worker_threads'
import { entryUrl } from '../../runtime/entries.js'
import { startThread, type ThreadEnd, type ThreadOptions } from '../../runtime/threads/start-thread.js'
import type { DestinationPlace } from '../common/options.js'
import type { WriterStart, WriterThreads } from '../write/writer-threads.js'
import type { ForwardedPartition, ForwardingThreadData } from './messages.js'

/** The thread that replaces the segment writer for a remote log. It needs no sync thread. */
export class ForwardingThread implements WriterThreads {
  readonly control: MessagePort
  readonly ended: Promise<ThreadEnd>
  readonly undelivered: unknown[] = []

  constructor(start: WriterStart<ForwardedPartition>, destination: DestinationPlace) {
    const { port1, port2 } = new MessageChannel()
    this.control = port1
    const { writer, memory, resume, largeBatches } = start
    const { buffers } = memory
    const data: ForwardingThreadData = { writer, buffers, destination, control: port2, resume, largeBatches }
    const options = { name: `walrus-forwarder-${writer}`, data, transferList: [port2] }
    this.ended = this.#run(options)
  }

  async #run(options: ThreadOptions): Promise<ThreadEnd> {
    try {
      return await startThread(entryUrl('forwarding'), options).ended
    } catch (error) {
      // The thread could not be started. Treat that as an immediate exit.
      return { reason: 'failed', error: error as Error }
    } finally {
      const { control } = this
      for (let left = receiveMessageOnPort(control); left; left = receiveMessageOnPort(control))
        this.undelivered.push(left.message)
      control.close()
    }
  }

  addSyncThread(): boolean {
    return false
  }
}
