// `Topic.caughtUp`. It polls the group's committed cursors, so it works for members in any process, and no coordinator keeps a list of waiters.
//
// A transaction moves the cursors before its records are appended. So once the cursors have passed the ends, the call notes which of the
// group's transactions are still being applied, and waits for those. Later ones cannot delay it.

import {
  backoffMs,
  checkName,
  type GroupCursors,
  isDenial,
  shown,
  unhandledSpans,
  unlessAborted,
  WalrusError,
} from '@walrus-log/core'
import { simulation } from '../../../runtime/simulation.js'
import { clearTimeout, setTimeout } from '../../../runtime/timers.js'
import { isOutage } from '../../client/outages.js'
import { closedError } from '../../common/errors.js'
import { readFirstOffset } from '../../common/shared-partition.js'
import { highWatermark } from '../../read/reader.js'
import type { GroupClient, OpenConsumer } from '../group-client.js'
import type { AdministeredTopic } from './administered-topic.js'
import { firstRecordFrom, readGroups } from './group-admin.js'

/** The pause between two polls doubles, so that a short wait ends promptly and a long one costs little. */
const POLL_MS_MIN = 2
const POLL_MS_MAX = 250

/** See `Topic.caughtUp`. `fetchEnds` is from `endsNow`, which was called before this module was loaded. */
export async function untilCaughtUp(
  topic: AdministeredTopic,
  groups: GroupClient,
  group: string,
  fetchEnds: () => Promise<number[]>,
  given: AbortSignal | undefined,
): Promise<void> {
  const { client, access } = topic
  client.requireAccepting()
  access.scope?.requireOpen()
  const ended = new AbortController()
  const signal = given === undefined ? ended.signal : AbortSignal.any([given, ended.signal])
  const waiter: OpenConsumer = { notice() {}, end: async () => ended.abort(closedError()) }
  groups.consumers.add(waiter)
  const disown = access.scope?.own(() => ended.abort(access.scope!.reason))
  const progress = new GroupProgress(topic, group, fetchEnds, signal)
  let timer: NodeJS.Timeout | undefined
  try {
    for (let polls = 0; ; polls++) {
      const change = simulation.nextChange()
      try {
        if (await unlessAborted(signal, progress.isCaughtUp())) return
      } catch (error) {
        if (signal.aborted || !isOutage(client, error)) throw error
      }
      const pause = (wake: () => void): void => {
        timer = setTimeout(wake, backoffMs(polls, POLL_MS_MIN, POLL_MS_MAX))
      }
      await unlessAborted(signal, change ?? new Promise<void>(pause))
    }
  } finally {
    clearTimeout(timer)
    groups.consumers.delete(waiter)
    disown?.()
  }
}

/** Compares a group with the ends that its topic had at the call. */
class GroupProgress {
  readonly #topic: AdministeredTopic
  readonly #group: string
  readonly #signal: AbortSignal
  readonly #fetchEnds: () => Promise<number[]>
  #ends: number[] | undefined
  /** The transactions that were being applied when the cursors had passed the ends. */
  #awaited: string[] | undefined

  constructor(topic: AdministeredTopic, group: string, fetchEnds: () => Promise<number[]>, signal: AbortSignal) {
    this.#topic = topic
    this.#group = group
    this.#signal = signal
    this.#fetchEnds = fetchEnds
  }

  async isCaughtUp(): Promise<boolean> {
    this.#ends ??= await this.#fetchEnds()
    const known = (await readGroups(this.#topic)).find(({ group }) => group === this.#group)
    if (known === undefined) {
      // Only an existing group of Kafka's clients may have a name that breaks our rules.
      checkName('group', this.#group)
      return false
    }
    if (this.#awaited === undefined)
      for (const [partition, end] of this.#ends.entries()) if (await this.#isBehind(known, partition, end)) return false
    const applying = this.#applyingOf(known)
    if (applying === null) return false
    this.#awaited = this.#awaited?.filter((token) => applying.includes(token)) ?? applying
    return this.#awaited.length === 0
  }

  /** Whether a record before `end` is unhandled. A cursor may stay before offsets that are hidden, or that compaction has emptied. */
  async #isBehind({ cursors }: GroupCursors, partition: number, end: number): Promise<boolean> {
    const { client, place } = this.#topic
    const at = place.partitions[partition]
    // A restore or a failover may have shortened the partition.
    const next = Math.min(end, highWatermark(client, at))
    const first = Math.min(readFirstOffset(client.memory, at.slot), next)
    const spans = unhandledSpans(cursors.find((each) => each.partition === partition) ?? { offset: first }, first, next)
    try {
      for (let index = 0; index < spans.length; index += 2) {
        const record = await firstRecordFrom(this.#topic, partition, spans[index], this.#signal)
        if (record !== undefined && record.offset < spans[index + 1]) return true
      }
      return false
    } catch (error) {
      // Without the right to read, only the cursor counts.
      if (isDenial(error)) return true
      throw error
    }
  }

  #applyingOf({ outputs, applying, topic, group }: GroupCursors): string[] | null {
    if (applying !== undefined) return applying
    // A read-only log has no coordinator to ask.
    if (outputs === undefined || this.#topic.client.isReadOnly) return []
    throw new WalrusError(
      'UNKNOWN_MESSAGE',
      `group ${shown(group)} has handled the records of ${topic}, but an older release coordinates it, and cannot tell whether its output can be read yet; upgrade every process or node of the log first`,
    )
  }
}
