// Answers an operator's `inFlight`, `retryNow` and `failNow` for one `EachRun`.

import { type Delivery, type MemberAnswer, PROBED_OFFSET, type Question, type Repair } from '@walrus-log/core'
import type { LogRecord } from '../../read/batch.js'
import { HandlerCall } from './call-signals.js'
import { findLoaded, givenUpError, listInFlight } from './in-flight.js'
import type { Outcomes, OutcomesParts } from './outcomes.js'

export interface QuestionedRun extends Pick<OutcomesParts, 'parts' | 'deliveries' | 'phase' | 'nowMs'> {
  outcomes: Outcomes
  /** Makes the call's attempt its last, without waiting for it. Resolves to whether its record has become a dead letter. */
  giveUp(call: HandlerCall<LogRecord>, error: Error): Promise<boolean>
  /** Call when an attempt of the record has ended, or anything else has changed. */
  ended(delivery: Delivery<LogRecord>): void
}

/** Never rejects. */
export async function answerQuestion(run: QuestionedRun, question: Question): Promise<MemberAnswer['answer']> {
  const { deliveries, phase } = run
  if (phase.isStopped) return 'nothing'
  if (question.kind === 'list') return listInFlight(deliveries, question.limit)
  if (question.offset === PROBED_OFFSET) return run.outcomes.hasDeadLetters ? 'nothing' : 'unable'
  const delivery = findLoaded(deliveries, question.partition, question.offset)
  if (delivery === undefined) return 'nothing'
  if (question.kind === 'fail') return failNow(run, delivery)
  deliveries.wake(run.nowMs())
  run.ended(delivery)
  return deliveries.retryNow(delivery) ? 'done' : 'nothing'
}

async function failNow(run: QuestionedRun, delivery: Delivery<LogRecord>): Promise<Repair> {
  const { parts, deliveries, phase, outcomes } = run
  const { note, of: open } = delivery
  if (!outcomes.hasDeadLetters) return 'unable'
  const error = givenUpError(HandlerCall.lastNoteOf(delivery)?.error)
  let isDeadLettered: boolean
  if (note instanceof HandlerCall) isDeadLettered = await run.giveUp(note as HandlerCall<LogRecord>, error)
  else {
    if (!deliveries.startDeadLettering(delivery)) return 'nothing'
    isDeadLettered = await outcomes.deadLetter(delivery, Math.max(delivery.tries, 1), error, delivery.dueMs)
    run.ended(delivery)
  }
  if (!isDeadLettered || open.isGone || phase.isStopped) return 'unknown'
  if (parts.options.checkpoint === 'manual') return 'done'
  // Until its cursor is committed, a crash would bring the record back.
  const { changes } = open
  await parts.session.commitHandled().catch(() => {})
  run.ended(delivery)
  return open.changesDurable >= changes && !outcomes.transform?.output.isRefused(open) ? 'done' : 'unknown'
}
