// Deletes entities and makes reminders due, without loading the entities' code. If the partition has a shard, that shard makes the change.
// In a directory where no thread runs the entity type, the caller appends the control record itself.

import { unlessAborted, WalrusError } from '@walrus-log/core'
import { versionHeaders } from '../../journal/versions.js'
import { CONTROL_HEADER } from '../../log/read/control-records.js'
import { thisClock } from '../../runtime/due-alarm.js'
import type { ContextParts } from '../../system/kernel/context-types.js'
import { ASK_TIMEOUT_MS } from '../../system/kernel/post-office.js'
import { shardName } from '../entity-type.js'
import type { Senders } from '../routing/senders.js'
import type { EntityLog, EntityPartition, SoleWriter } from './entity-log.js'
import type { EventHeaders } from './entity-state.js'
import { ENTITIES_GROUP } from './entity-topics.js'
import { packChanges, withAttemptNow } from './reminder-set.js'
import { CHECKPOINT_KEY, encodeCheckpoint, readStates } from './states.js'
import { type EntityChange, readKey } from './stored-entities.js'
import { TurnWriter } from './turn-writer.js'

/** The retry delay while a partition has no shard but is assigned to a member. */
const RETRY_MS = 20
/** Accepts data of any version. This is safe because no state is restored here. */
const ANY_VERSION = { version: Number.POSITIVE_INFINITY }

export async function changeEntity(
  walrus: Pick<ContextParts['walrus'], 'topic'>,
  senders: Senders,
  change: EntityChange,
): Promise<boolean> {
  const { key, partition, reminder, signal, timeoutMs = ASK_TIMEOUT_MS } = change
  const { kernel, log } = senders.routes
  const inbox = await walrus.topic(`${log.name}.inbox`, { signal })
  const untilMs = kernel.services.nowMs() + timeoutMs
  for (;;) {
    const hasMembers = (await inbox.groups({ signal })).some(
      ({ group, members }) => group === ENTITIES_GROUP && members.length > 0,
    )
    if (log.spansProcesses && !hasMembers) {
      const message = `no process runs the entities of ${log.name}, so nothing was changed; start the application, and try again`
      throw new WalrusError('ACTOR_STOPPED', message)
    }
    if (log.spansProcesses || (await kernel.registry.find(shardName(log.name, partition))) !== undefined) {
      if (reminder !== undefined) return senders.runReminder(key, reminder, { timeoutMs, signal })
      return senders.delete(key, { timeoutMs, signal }).then(() => true)
    }
    // Do not join the group if it has a runner, because that would take partitions away from the runner.
    const outcome = hasMembers
      ? undefined
      : await unlessAborted(
          signal,
          changeWithoutRunner(log, change, () => kernel.services.random()),
        )
    if (outcome !== undefined) return outcome
    if (kernel.services.nowMs() >= untilMs) {
      const message = `partition ${partition} of ${log.name} was not opened within ${timeoutMs} ms, so nothing was changed; raise timeoutMs, or see the process's warnings`
      throw new WalrusError('ASK_TIMEOUT', message)
    }
    // The jitter keeps callers that joined together from colliding again.
    await new Promise<void>((resolve) => kernel.setAlarm(RETRY_MS * (1 + kernel.services.random()), resolve))
  }
}

/**
 * Holds the partition as a member of the runners' group, so a runner that starts in the meantime opens it afterwards and finds the record.
 * Returns undefined, and changes nothing, if another member owns the partition.
 */
export async function changeWithoutRunner(
  log: EntityLog,
  change: EntityChange,
  random: () => number,
): Promise<boolean | undefined> {
  const partition = log.partitions[change.partition]
  const member = await log.join(() => {})
  const isHeld = async (): Promise<boolean> =>
    (await member.share()).some((held) => held.partition === change.partition)
  const writers: SoleWriter[] = []
  try {
    if (!(await isHeld())) return undefined
    // As when a shard opens the partition, this fences a shard that was killed with appends in flight.
    for (const topic of [partition.answers, partition.events, partition.states]) writers.push(await topic.take())
    return (await isHeld()) ? await appendChange(partition, writers, change, random) : undefined
  } finally {
    await Promise.all(writers.map((writer) => writer.close()))
    await member.leave()
  }
}

async function appendChange(
  log: EntityPartition,
  [, eventsWriter, statesWriter]: SoleWriter[],
  { key, reminder, signal }: EntityChange,
  random: () => number,
): Promise<boolean> {
  const [answers, eventsEnds, { next: statesEnd }] = await Promise.all([
    log.answers.ends(),
    log.events.ends(),
    log.states.ends(),
  ])
  const eventsEnd = eventsEnds.next
  const events = new TurnWriter(log.events, eventsWriter, eventsEnd, () => {})
  const states = new TurnWriter(log.states, statesWriter, statesEnd, () => {})
  // Reading the states also repairs any that are ahead of the events, as after a restore. Such states would hide the new record.
  let { checkpoint, deleted } = await readStates(log, states, eventsEnds, answers, random, ANY_VERSION)
  /** Mirrors `PartitionStore.appendControl`. */
  const appendControl = async (of: string, given: EventHeaders, version: number | undefined): Promise<void> => {
    if (!checkpoint.hasControl) {
      checkpoint = { ...checkpoint, hasControl: true }
      await states.appendAndWait({
        key: CHECKPOINT_KEY,
        headers: { at: eventsEnd },
        values: [encodeCheckpoint(checkpoint)],
      })
    }
    const headers = { [CONTROL_HEADER]: true, ...given, ...versionHeaders({ version }) }
    await events.appendAndWait({ key: Buffer.from(of), headers, values: [null] })
  }
  for (const lost of deleted) {
    await appendControl(lost, { deleted: answers.next }, checkpoint.version)
    await states.appendAndWait({
      key: Buffer.from(lost),
      headers: { at: (await log.events.ends()).next },
      values: [null],
    })
  }
  const found = await readKey(log, key, 'counts', signal)
  if (found === undefined) return false
  if (reminder === undefined) return appendControl(key, { deleted: answers.next }, found.version).then(() => true)
  const pending = found.reminders?.get(reminder)
  const due = pending && withAttemptNow(pending, thisClock.dateMs())
  if (due !== undefined) await appendControl(key, { reminders: packChanges([due]) }, found.version)
  return pending !== undefined
}
