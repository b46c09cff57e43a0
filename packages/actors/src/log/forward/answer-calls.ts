import type { MessagePort } from 'node:worker_threads'
import { type AnswerMessage, answerCall, type CallMessage, internStrings } from '@walrus-log/core'
import { queueMicrotask } from '../../runtime/timers.js'
import type { GatheredAnswers, GatheredCalls } from '../write/messages.js'

/**
 * Answers the host's calls. Those of queues come by the job, and one entry settles many, so the answers that are ready together share a message.
 * Their callers then resume together, and their next jobs share a batch. So do the answers to fetches, which one read of a socket completes for
 * many partitions. These answers are plain data, so none can keep the others from being cloned.
 *
 * Gathering the calls of queues too gains nothing, and a handler that blocks the host's thread would hold them back.
 */
export function answerCalls(control: MessagePort, methods: object): void {
  const ready: AnswerMessage[] = []
  const flush = (): void => control.postMessage({ answers: ready.splice(0) } satisfies GatheredAnswers)
  const gather = (answer: AnswerMessage): void => {
    if (ready.push(answer) === 1) queueMicrotask(flush)
  }
  const post = (answer: AnswerMessage): void => control.postMessage(answer)
  const answer = (message: CallMessage): void => {
    const call = internStrings(message)
    const [, , name] = call
    answerCall(methods, call, name === 'queue' || name === 'fetch' ? gather : post)
  }
  control.on('message', (message: CallMessage | GatheredCalls) => {
    if ('calls' in message) message.calls.forEach(answer)
    else answer(message)
  })
}
