// The handlers that a stage's or a sink's engine calls in the parent. Each passes its call on to a child.

import type { DeliverBatch } from '../../log/groups/each/batch-options.js'
import { type Deliver, ReturnedOutput, type Transform } from '../../log/groups/each/each-options.js'
import type { TransformBatch } from '../../log/groups/each/transform-batch-options.js'
import { activeTrace } from '../../runtime/tracing/active-context.js'
import type { SentPositions, Trace } from './messages.js'
import type { ModuleProcesses } from './module-processes.js'
import { packRecords } from './sent-records.js'

const trace = (): Trace => activeTrace() ?? null

function unlessReturned(answer: Uint8Array | string): Uint8Array {
  if (typeof answer === 'string') throw new ReturnedOutput('INVALID_ARGUMENT', answer, { field: 'handle' })
  return answer
}

export const eachIn =
  (processes: ModuleProcesses): Deliver<unknown> =>
  (record, context) =>
    processes.call(context, (child) => child.call('each', packRecords([record]), context.attempt, trace()))

export const transformIn =
  (processes: ModuleProcesses): Transform<unknown> =>
  (record, transaction) =>
    processes.call(transaction, async (child) => {
      const outputs = await child.call('transform', packRecords([record]), transaction.attempt, trace())
      child.log.appendOutputs(unlessReturned(outputs), () => transaction)
    })

export const transformBatchIn =
  (processes: ModuleProcesses): TransformBatch<unknown> =>
  (records, context) =>
    processes.call(context, async (child) => {
      const outputs = await child.call('transformBatch', packRecords(records), trace())
      child.log.appendOutputs(unlessReturned(outputs), (input) => context.transactionOf(records[input]))
    })

export const eachBatchIn =
  (processes: ModuleProcesses, hasPositions: boolean): DeliverBatch<unknown> =>
  (records, context) =>
    processes.call(context, async (child) => {
      const positions: SentPositions = hasPositions ? [[...context.positions], [...context.previous]] : [[], []]
      const usesPositions = await child.call('eachBatch', packRecords(records), context.attempt, positions, trace())
      // This warns if there are none.
      if (usesPositions) void context.positions
    })
