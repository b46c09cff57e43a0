import {
  type AnswerMessage,
  answerCall,
  type CallMessage,
  Calls,
  type CallTable,
  type Remote,
  remoteOf,
} from '@walrus-log/core'
import { type EventedDoorbell, ring } from '../lanes/doorbell.js'
import type { LaneLocation } from '../lanes/layout.js'
import {
  ARENA_CHUNK_BYTES,
  CLIENT_DOORBELL_AT,
  CLIENT_FROM_HOST_HEAD_AT,
  CLIENT_FROM_HOST_TAIL_AT,
  CLIENT_RING_BYTES_AT,
  CLIENT_RINGS_AT,
  CLIENT_TO_HOST_HEAD_AT,
  CLIENT_TO_HOST_TAIL_AT,
  clientAt,
  HOST_CLIENT,
} from '../memory/layout.js'
import type { SharedMemory } from '../memory/shared-memory.js'
import { isThreadFenced } from '../thread-fence.js'
import { MessageReceiver, MessageSender } from './message-lane.js'

/** The ring size per direction. The two rings are adjacent in one arena run. */
export const CONTROL_RING_BYTES = ARENA_CHUNK_BYTES / 2

export interface ClientAnswers {
  poll(): void
  /** Drops the answers of the calls that are still running. */
  stop(): void
  /** Whether a call of this method is still running, also after `stop`. */
  isRunning(method: string): boolean
}

/** The host's end of a client's control lanes: answers calls of `methods` whenever it is polled. */
export function answerClient(memory: SharedMemory, client: number, methods: object): ClientAnswers {
  const { sender, receiver } = lanesOf(memory, client, 'host')
  let isStopped = false
  const running = new Map<number, string>()
  const reply = (answer: AnswerMessage): void => {
    running.delete(answer[1])
    if (!isStopped) sender.send(answer)
  }
  return {
    poll() {
      sender.flush()
      for (const call of receiver.receive()) {
        const [, id, method] = call as CallMessage
        running.set(id, method)
        answerCall(methods, call as CallMessage, reply)
      }
    },
    isRunning: (method) => [...running.values()].includes(method),
    stop() {
      isStopped = true
    },
  }
}

/** Empties the control lanes of a client whose thread has ended, and frees their rings. The host must have stopped answering. */
export function freeControlLanes({ words, chunks }: SharedMemory, client: number): void {
  const at = clientAt(client)
  Atomics.store(words, at + CLIENT_TO_HOST_HEAD_AT, Atomics.load(words, at + CLIENT_TO_HOST_TAIL_AT))
  Atomics.store(words, at + CLIENT_FROM_HOST_HEAD_AT, Atomics.load(words, at + CLIENT_FROM_HOST_TAIL_AT))
  chunks.give(words[at + CLIENT_RINGS_AT], 2 * words[at + CLIENT_RING_BYTES_AT])
}

export interface ControlConnection<Table extends CallTable<Table>> {
  /** The host's methods. They reject with the host's errors. */
  calls: Remote<Table>
  /** Whether all calls have been answered. Until then, the host may still write to the lanes. */
  isIdle(): boolean
  /** Waits until the connection is idle or the log is closed, then rejects further calls. The doorbell must still be open. */
  close(): Promise<void>
}

/** The client's end of the control lanes. */
export function callHost<Table extends CallTable<Table>>(
  memory: SharedMemory,
  client: number,
  doorbell: () => EventedDoorbell,
  onClosed: () => Error,
): ControlConnection<Table> {
  const { sender, receiver } = lanesOf(memory, client, 'client')
  // A fenced thread's calls are never answered, as if it had been terminated.
  const calls = new Calls<Table>((_to, call) => {
    if (!isThreadFenced()) sender.send(call)
  })
  /** Set if the log closed while calls were pending. The host may still be answering them. */
  let wasInterrupted = false
  let isClosed = false
  let notifyIdle = (): void => {}
  const waiter = {
    poll(): boolean {
      if (!isClosed) {
        sender.flush()
        for (const answer of receiver.receive()) calls.receive(answer as AnswerMessage)
      }
      if (memory.isClosed && calls.count > 0) {
        wasInterrupted = true
        calls.rejectAll(onClosed())
      }
      if (calls.count === 0) notifyIdle()
      return calls.count > 0
    },
  }
  const closeWhenIdle = async (): Promise<void> => {
    while (calls.count > 0) {
      await new Promise<void>((resolve) => {
        notifyIdle = resolve
      })
    }
    // From here on the lanes' memory may belong to another thread.
    isClosed = true
  }
  let closing: Promise<void> | undefined
  return {
    calls: remoteOf<Table>((name, args) => {
      // No thread would receive the answer.
      if (isClosed) return Promise.reject(onClosed())
      const answer = calls.ask(undefined, name, ...args)
      doorbell().add(waiter)
      return answer
    }),
    isIdle: () => calls.count === 0 && !wasInterrupted,
    close() {
      closing ??= closeWhenIdle()
      return closing
    },
  }
}

function lanesOf(
  memory: SharedMemory,
  client: number,
  side: 'host' | 'client',
): { sender: MessageSender; receiver: MessageReceiver } {
  const { words, arena } = memory
  const at = clientAt(client)
  const ringsAt = words[at + CLIENT_RINGS_AT]
  const ringBytes = words[at + CLIENT_RING_BYTES_AT]
  const toHost: LaneLocation = {
    ringAt: ringsAt,
    ringBytes,
    tailAt: at + CLIENT_TO_HOST_TAIL_AT,
    headAt: at + CLIENT_TO_HOST_HEAD_AT,
  }
  const fromHost: LaneLocation = {
    ringAt: ringsAt + ringBytes,
    ringBytes,
    tailAt: at + CLIENT_FROM_HOST_TAIL_AT,
    headAt: at + CLIENT_FROM_HOST_HEAD_AT,
  }
  const [out, back] = side === 'host' ? [fromHost, toHost] : [toHost, fromHost]
  const peer = side === 'host' ? client : HOST_CLIENT
  const ringPeer = (): void => ring(words, clientAt(peer) + CLIENT_DOORBELL_AT)
  return {
    sender: new MessageSender(arena, words, out, ringPeer),
    receiver: new MessageReceiver(arena, words, back, ringPeer),
  }
}
