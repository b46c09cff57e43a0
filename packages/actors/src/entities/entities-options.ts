import { availableParallelism } from 'node:os'
import { checkName, PARTITIONS_MAX, WalrusError } from '@walrus-log/core'
import { abortSignal, checkTopicOptions, type TopicOptions } from '../log/shared/options.js'
import { check } from '../runtime/check-options.js'
import type { SupervisionOptions } from '../runtime/kernel/definition.js'
import { checkSupervision } from '../runtime/kernel/options.js'
import * as z from '../runtime/schema.js'

/** What `walrus.entities` is told. */
export type EntitiesOptions<Args = unknown> = {
  /** The topic of the events. Three more begin with its name: `.states`, `.answers` and `.inbox`. */
  topic: string
  /** Among how many keepers the keys are shared out: 4. A kind keeps its number. */
  partitions?: number | undefined
  /**
   * How many threads of this process run the kind: one fewer than the cores, at least one. With 0 this process only sends messages. A
   * definition that is given directly runs in the calling thread.
   */
  threads?: number | undefined
  /** What each entity gets as `context.args`. */
  args?: Args | undefined
  /** An entity falls asleep when it has had no message for so many milliseconds: 60,000. */
  idleMs?: number | undefined
  /** Above so many awake entities in a partition, those that have been idle longest fall asleep: 5,000. */
  awakeMax?: number | undefined
  /** How many ids of messages an entity remembers, with their answers: the last 1,000. */
  idsMax?: number | undefined
  /** About so many events of a partition, at most, are read again when it is opened: 100,000. */
  replayMax?: number | undefined
  /** What becomes of an entity that fails. One that is stopped begins again with its next message. */
  supervision?: SupervisionOptions | undefined
  /** When an event counts as durable; the log's own choice by default. */
  durability?: Exclude<TopicOptions['durability'], 'none'> | undefined
  /** How many nodes of a cluster keep the kind's topics: 3. */
  copies?: number | undefined
  /** Of the topic with the events. */
  segmentBytes?: number | undefined
  /** Of the topic with the events. */
  compression?: TopicOptions['compression'] | undefined
  /** Gives up the wait for the partitions: the call rejects with the signal's reason, and runs no entities. */
  signal?: AbortSignal | undefined
}

/** Leaves room in the names of topics and actors for what is added to it. */
const TOPIC_LENGTH_MAX = 170
const THREADS_MAX = 256

const entitiesOptions = z.later(() => {
  const checkedApart = <Value>() => z.optional(z.known<Value>(() => true, 'anything'))
  return z.optionsOf<EntitiesOptions>()({
    topic: z.known<string>(
      (name) => typeof name === 'string' && name.length <= TOPIC_LENGTH_MAX,
      `a name of up to ${TOPIC_LENGTH_MAX} characters`,
    ),
    partitions: z.optional(z.whole(1, PARTITIONS_MAX)),
    threads: z._default(z.whole(0, THREADS_MAX), Math.max(availableParallelism() - 1, 1)),
    args: z.optional(z.unknown()),
    idleMs: z._default(z.whole(1), 60_000),
    awakeMax: z._default(z.whole(1), 5_000),
    idsMax: z._default(z.whole(1), 1_000),
    replayMax: z._default(z.whole(2), 100_000),
    supervision: checkedApart<SupervisionOptions>(),
    durability: checkedApart<EntitiesOptions['durability']>(),
    copies: checkedApart<number>(),
    segmentBytes: checkedApart<number>(),
    compression: checkedApart<TopicOptions['compression']>(),
    signal: z.optional(abortSignal()),
  })
})

type Defaulted = 'threads' | 'idleMs' | 'awakeMax' | 'idsMax' | 'replayMax'

/** The options, filled. */
export type Settings = Omit<EntitiesOptions, Defaulted | 'signal'> & Record<Defaulted, number>

export function checkEntitiesOptions(options: EntitiesOptions): Settings {
  const { signal: _, ...settings } = check(entitiesOptions, options)
  const { topic, supervision, durability, segmentBytes, compression, copies } = settings
  checkName('topic', topic)
  if (checkTopicOptions({ durability, segmentBytes, compression, copies }).durability === 'none')
    throw invalid(
      'durability',
      "an answer has to outlive the process, which 'none' does not promise; take 'os' or 'disk'",
    )
  if (supervision !== undefined) checkSupervision(supervision)
  if (supervision?.onFailure === 'escalate')
    throw invalid('supervision.onFailure', "an entity fails alone; take 'restart', 'resume' or 'stop'")
  return settings
}

function invalid(field: string, words: string): WalrusError {
  return new WalrusError('INVALID_ARGUMENT', `${field}: ${words}`, { field })
}
