import { WalrusError } from '@walrus-log/core'
import { ring } from '../../../runtime/lanes/doorbell.js'
import {
  CLIENT_DOORBELL_AT,
  CLIENT_FREE,
  CLIENT_RING_BYTES_AT,
  CLIENT_RINGS_AT,
  CLIENT_STATE_AT,
  clientAt,
  HEADER_ATTACH_SIGNAL_AT,
  HOST_CLIENT,
} from '../../../runtime/memory/layout.js'
import { CONTROL_RING_BYTES, callHost } from '../../../runtime/messages/control-channel.js'
import type { ControlCalls, ForwardedCalls, LocalCalls } from '../../client/calls.js'
import { claimClient, LogClient, openClient } from '../../client/log-client.js'
import { closedError } from '../../common/errors.js'
import type { AheadRequest, FillRequest } from '../../pool/read-tasks.js'
import { ReaderPool } from '../../pool/reader-pool.js'
import { isFeatureRequest, type RelayedRequest } from '../../queue/protocol/messages.js'
import { type LogHandle, memoryOf } from './log-handle.js'

/** An attached thread's control lanes to the host. */
export interface HostConnection {
  isIdle(): boolean
  close(): Promise<void>
  /** Frees the lanes' memory. All calls must have been answered, and no more may arrive. */
  leave(): void
}

/** The calls that an attached thread sends to the host. Reads are not included, because the thread does them itself. */
type HostCalls = Omit<ControlCalls & LocalCalls & ForwardedCalls, 'fill' | 'ahead'>

/** Registers this thread as a client of the log, with control lanes to the host. Throws `CLOSED` or `MAILBOX_FULL`. */
export function connectToHost(handle: LogHandle): { client: LogClient; connection: HostConnection } {
  const memory = memoryOf(handle)
  if (!memory.isOpen) throw closedError()
  const number = claimClient(memory)
  const { words } = memory
  const ringsAt = memory.chunks.take(2 * CONTROL_RING_BYTES)
  if (ringsAt < 0) {
    Atomics.store(words, clientAt(number) + CLIENT_STATE_AT, CLIENT_FREE)
    throw new WalrusError(
      'MAILBOX_FULL',
      'the memory for lanes is used up; close unused producers, or open the log with a larger laneBytesMax',
    )
  }
  words[clientAt(number) + CLIENT_RINGS_AT] = ringsAt
  words[clientAt(number) + CLIENT_RING_BYTES_AT] = CONTROL_RING_BYTES
  const { directory, fileSystem } = handle
  // An attached thread starts its own reader pool on demand, because read buffers cannot be sent over a lane.
  let pool: ReaderPool | undefined
  let isClosing = false
  const read = async <Reply>(ask: (pool: ReaderPool) => Promise<Reply>): Promise<Reply> => {
    if (isClosing) throw closedError()
    pool ??= new ReaderPool(directory, fileSystem)
    try {
      return await ask(pool)
    } catch (error) {
      // Closing the pool during a read raises the pool's own error. Report `CLOSED` instead.
      throw isClosing ? Object.assign(closedError(), { cause: error }) : error
    }
  }
  const control = callHost<HostCalls>(memory, number, () => client.doorbell, closedError)
  const calls: ControlCalls = Object.assign(Object.create(control.calls), {
    fill: (request: FillRequest) => read((pool) => pool.fill(request)),
    ahead: (request: AheadRequest) => read((pool) => pool.ahead(request)),
    queue(request: RelayedRequest) {
      // The queues' thread of a plain log cannot record a feature.
      const needsHost = isFeatureRequest(request) && !client.isForwarded
      return (needsHost ? control.calls : (client.queueRoute ?? control.calls)).queue(request)
    },
  })
  const client: LogClient = new LogClient(memory, number, calls)
  openClient(memory, number)
  Atomics.add(words, HEADER_ATTACH_SIGNAL_AT, 1)
  ring(words, clientAt(HOST_CLIENT) + CLIENT_DOORBELL_AT)
  const connection: HostConnection = {
    isIdle: () => control.isIdle() && client.queueRoute?.isIdle !== false,
    close: async () => {
      isClosing = true
      await Promise.all([control.close(), pool?.close(), client.queueRoute?.idle()])
    },
    leave: () => memory.chunks.give(ringsAt, 2 * CONTROL_RING_BYTES),
  }
  return { client, connection }
}
