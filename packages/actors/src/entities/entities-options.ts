import {
  BLOCKED_TIMEOUT_MS_MIN,
  checkName,
  checkOptions,
  PARTITIONS_MAX,
  usableCores,
  WalrusError,
} from '@walrus-log/core'
import { abortSignal } from '../log/common/call-options.js'
import { checkTopicOptions, type TopicOptions } from '../log/topic-options.js'
import * as z from '../runtime/schema.js'
import type { SupervisionOptions } from '../runtime/supervision.js'
import { checkSupervision } from '../system/kernel/options.js'

/** Options of `walrus.entities`. */
export type EntitiesOptions<Args = unknown> = {
  /** The topic that stores the events. Three more topics are named after it, with the suffixes `.states`, `.answers` and `.inbox`. */
  topic: string
  /** The number of partitions, each owned by one shard. It cannot be changed later. Default: 4. */
  partitions?: number | undefined
  /**
   * How many shared threads of this process run the entities. With 0, this process only sends messages. A definition that is passed
   * directly runs in the calling thread. Default: the number of cores minus one, at least 1.
   */
  threads?: number | undefined
  /** Passed to each entity as `context.args`. Default: undefined. */
  args?: Args | undefined
  /** An entity is passivated after this many milliseconds without a message. Default: 60,000. */
  idleMs?: number | undefined
  /** Limit on active entities per partition. If it is exceeded, the entities that have been idle longest are passivated. Default: 5,000. */
  awakeMax?: number | undefined
  /** How many of the latest message ids, from `ask.with({ id })`, an entity remembers, with their answers. Default: 1,000. */
  idsMax?: number | undefined
  /**
   * An entity also remembers the ids that are younger than this many milliseconds, up to 1 MiB of ids and answers. Default:
   * 120,000, or 0 if `idsMax` is given.
   */
  idsMs?: number | undefined
  /** Approximate limit on the number of events that are replayed when a partition is opened. Default: 100,000. */
  replayMax?: number | undefined
  /**
   * Approximate limit on the bytes of handled messages that a partition retains. The same limit applies to its answers; a sender that lags
   * further behind gets `UNKNOWN_OUTCOME`. Default: 512 MiB.
   */
  keepBytes?: number | undefined
  /**
   * How long, in milliseconds, a deleted entity remembers the subscription records that it has handled. After that it is removed
   * completely, and would handle those records again if their group were reset. At least 60,000. Default: forever.
   */
  keepDeletedMs?: number | undefined
  /**
   * In a shared log or a cluster: if a thread that runs entities is blocked for this many milliseconds, at least 2,000, other threads and
   * processes take over its partitions. See docs/reference/handler-failures.md. Default: it keeps them.
   */
  blockedTimeoutMs?: number | undefined
  /**
   * What happens when an entity fails. A stopped entity is activated again by its next message. `'escalate'` is refused. Default: the
   * entity restarts.
   */
  supervision?: SupervisionOptions | undefined
  /** When an event counts as durable. `'none'` is refused. Default: the log's setting. */
  durability?: Exclude<TopicOptions['durability'], 'none'> | undefined
  /** In a cluster, the number of replicas of the entities' topics. Default: 3. */
  replicas?: number | undefined
  /** Segment size of the events topic, in bytes. Default: as for any topic of the log. */
  segmentBytes?: number | undefined
  /** Compression of the events topic. Default: as for any topic of the log. */
  compression?: TopicOptions['compression'] | undefined
  /** Aborts the wait for the partitions. The call then rejects with the signal's reason, and runs no entities. Default: none. */
  signal?: AbortSignal | undefined
}

/** Leaves room for the prefixes and suffixes of the derived topic and actor names. */
const TOPIC_LENGTH_MAX = 170
const THREADS_MAX = 256
/** The default of `idsMs`. It outlasts a caller's retries during a failover. A higher value would enlarge the state of busy entities. */
const IDS_MS = 120_000

const entitiesOptions = z.later(() => {
  const checkedSeparately = <Value>() => z.optional(z.known<Value>(() => true, 'anything'))
  return z.optionsOf<EntitiesOptions>()({
    topic: z.known<string>(
      (name) => typeof name === 'string' && name.length <= TOPIC_LENGTH_MAX,
      `a name of up to ${TOPIC_LENGTH_MAX} characters`,
    ),
    partitions: z.optional(z.whole(1, PARTITIONS_MAX)),
    threads: z._default(z.whole(0, THREADS_MAX), Math.max(usableCores() - 1, 1)),
    args: z.optional(z.unknown()),
    idleMs: z._default(z.whole(1), 60_000),
    awakeMax: z._default(z.whole(1), 5_000),
    idsMax: z._default(z.whole(1), 1_000),
    idsMs: z.optional(z.whole(0)),
    replayMax: z._default(z.whole(2), 100_000),
    keepBytes: z._default(z.whole(1), 512 * 1024 * 1024),
    keepDeletedMs: z.optional(z.whole(60_000)),
    blockedTimeoutMs: z.optional(z.whole(BLOCKED_TIMEOUT_MS_MIN)),
    supervision: checkedSeparately<SupervisionOptions>(),
    durability: checkedSeparately<EntitiesOptions['durability']>(),
    replicas: checkedSeparately<number>(),
    segmentBytes: checkedSeparately<number>(),
    compression: checkedSeparately<TopicOptions['compression']>(),
    signal: z.optional(abortSignal()),
  })
})

type Defaulted = 'threads' | 'idleMs' | 'awakeMax' | 'idsMax' | 'idsMs' | 'replayMax' | 'keepBytes'

/** The options with their defaults applied. */
export type FilledEntitiesOptions = Omit<EntitiesOptions, Defaulted | 'signal'> & Record<Defaulted, number>

export function checkEntitiesOptions(options: EntitiesOptions): FilledEntitiesOptions {
  const { signal: _, ...settings } = checkOptions(entitiesOptions(), options)
  const { topic, supervision, durability, segmentBytes, compression, replicas } = settings
  checkName('topic', topic)
  if (checkTopicOptions({ durability, segmentBytes, compression, replicas }).durability === 'none')
    throw invalid(
      'durability',
      "answered messages must survive a crash, which 'none' does not guarantee; use 'os' or 'disk'",
    )
  if (supervision !== undefined) checkSupervision(supervision)
  if (supervision?.onFailure === 'escalate')
    throw invalid('supervision.onFailure', "an entity cannot escalate a failure; use 'restart', 'resume' or 'stop'")
  return { ...settings, idsMs: settings.idsMs ?? (options.idsMax === undefined ? IDS_MS : 0) }
}

function invalid(field: string, words: string): WalrusError {
  return new WalrusError('INVALID_ARGUMENT', `${field}: ${words}`, { field })
}
