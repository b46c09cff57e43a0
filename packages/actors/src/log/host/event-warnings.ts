import { droppedText, FailureWarnings, isInternalTopic } from '@walrus-log/core'
import { emitWarning } from '../../runtime/threads/thread-warnings.js'
import type { LogEvent } from '../common/events.js'

/** The warning for each type of failure event. Other events that have an `error` are reported under their type name. */
const FAILURES: Partial<Record<LogEvent['type'], string>> = {
  'writer-ended': 'a writer thread has ended unexpectedly',
  'writer-failed': 'a writer thread has crashed too often and will not be restarted; reopen the log',
  'maintenance-failed': 'retention, compaction or compression has failed, and will be retried',
  'sync-failed': 'a sync has failed, and the unacknowledged records were rejected',
  'wal-failed': 'the write-ahead log has failed, so each partition is synced separately for a while',
  'store-failed': 'the object store cannot be used',
  'store-fenced': 'another host has taken the log over',
}

/** The default listener for a log without `onEvent`. It turns failures into process warnings. */
export function warnOfFailures(log: string): (event: { type: string }) => void {
  const warnings = new FailureWarnings({ emit: emitWarning })
  const drops = new FailureWarnings({ emit: emitWarning, code: 'WALRUS_RECORDS_DROPPED' })
  return (given) => {
    // Actor events have none of the types below, and are reported only if they have an `error`.
    const event = given as LogEvent
    if (event.type === 'cursor-moved' && event.dropped) {
      const { topic, partition, group, from, to, dropped } = event
      const where = `log ${log}, topic '${topic}', partition ${partition}, offsets ${from} to ${to - 1}`
      // Limit the warnings of each group separately, so that the partitions of one do not hide another.
      return drops.warn(`${topic}/${group}`, `${where}: ${droppedText(group, dropped)}`)
    }
    const error = 'error' in event ? event.error : undefined
    const kept = event.type === 'recovered' && event.kept.length > 0 ? event.kept.join(', ') : undefined
    const lost = kept && `acknowledged records were truncated at damage, and saved in ${kept}`
    // No reader of the application's would notice this loss.
    const isHidden = event.type === 'log-diverged' && event.reason === 'damage' && isInternalTopic(event.topic)
    const shortened = isHidden ? `its records from offset ${event.offsets[0]} on were lost` : undefined
    const task = event.type === 'task-failed' ? `${event.task} has failed, and will be retried` : undefined
    const what = FAILURES[event.type] ?? task ?? shortened ?? lost ?? (error && event.type)
    if (what === undefined) return
    const topic = 'topic' in event ? `, topic '${event.topic}'` : ''
    const partition = 'partition' in event ? `, partition ${event.partition}` : ''
    const cause = error ?? ('code' in event ? event.code : 'reason' in event ? event.reason : undefined)
    warnings.warn(task ?? event.type, `log ${log}${topic}${partition}: ${what}`, cause)
  }
}
