// The child's side of its `walrus`. Values, keys and headers are checked and encoded here, by the code that does so in a thread.

import { invalidOption, timeMsOf, unlessAborted, WalrusError } from '@walrus-log/core'
import { NO_RECORD_OPTIONS, type RecordOptions } from '../../log/append/producer-options.js'
import { encodeRecordOptions } from '../../log/append/record-options.js'
import { type CallOptions, signalOf } from '../../log/common/call-options.js'
import type { AddOptions } from '../../log/queue/queue-options.js'
import { TRANSACTION_OPTIONS } from '../../log/transaction/pending-records.js'
import type { TransactionRecordOptions } from '../../log/transaction/transaction-options.js'
import { codecOf, packValue, type ValueCodec } from '../../log/values/codec.js'
import { activeTrace, propagation } from '../../runtime/tracing/active-context.js'
import { withActiveTrace } from '../../runtime/tracing/records.js'
import type { Channel } from './channel.js'
import type { LogCalls } from './messages.js'
import type { ProcessQueue, ProcessTopic, ProcessWalrus } from './process-walrus.js'
import type { Outputs } from './sent-records.js'

/** A topic or a queue that the parent has opened for this process. */
interface Target {
  readonly name: string
  readonly number: number
  readonly codec: ValueCodec
  /** The name, if it is a queue's. */
  readonly queue: string | undefined
}

/** By the topic that the module has. */
const targets = new WeakMap<object, Target>()

/** The parent refuses a durability that the topic cannot give. */
const ANY_DURABILITY = () => 'store' as const

export function childWalrus(
  parent: Pick<Channel<LogCalls, unknown>, 'ask' | 'tell'>,
  directory: string,
): ProcessWalrus {
  const dropped = new FinalizationRegistry((number: number) => parent.tell('forget', number))

  async function open(kind: 'topic' | 'queue', name: string, options: CallOptions = {}): Promise<Target> {
    const opening = async (packed: Uint8Array): Promise<Target> => {
      const { number, codec, isQueue } = await parent.ask('open', kind, name, packed)
      const target = { name, number, codec: codecOf({ name, codec }), queue: isQueue ? name : undefined }
      dropped.register(target, number)
      return target
    }
    return withOptions(options, opening)
  }

  function topicOf<Value>(target: Target): ProcessTopic<Value> {
    async function append(value: unknown, given: RecordOptions & CallOptions = NO_RECORD_OPTIONS): Promise<unknown> {
      const { key, headers, timestamp } = encodeRecordOptions(traced(given), false, ANY_DURABILITY, target.queue)
      const bytes = value === null && key !== undefined ? null : target.codec.encode(value, target.name)
      return withOptions({ key, timestamp, durability: given.durability, signal: given.signal }, (packed) =>
        parent.ask('append', target.number, bytes, headers, packed, activeTrace() ?? null),
      )
    }
    const topic = limited<ProcessTopic<Value>>('a topic', { name: target.name, append })
    targets.set(topic, target)
    return topic
  }

  function queueOf<In>(target: Target): ProcessQueue<In> {
    async function add(input: unknown, given: AddOptions = {}): Promise<unknown> {
      const bytes = input === null ? null : target.codec.encode(input, target.name)
      // msgpack has no form for Temporal's times.
      const atMs = timeMsOf(given?.at)
      return withOptions(atMs === undefined ? given : { ...given, at: new Date(atMs) }, (packed) =>
        parent.ask('add', target.number, bytes, packed, activeTrace() ?? null),
      )
    }
    return limited('a queue', { topic: topicOf(target), add })
  }

  return limited('walrus', {
    directory,
    topic: async (name: string, options?: object) => topicOf(await open('topic', name, options)),
    queue: async (name: string, options?: object) => queueOf(await open('queue', name, options)),
  })
}

/** Like `transaction.append`. The parent checks what depends on the topic's state, such as the number of its partitions. */
export function addOutput(
  outputs: Outputs,
  input: number,
  topic: unknown,
  value: unknown,
  options: TransactionRecordOptions = NO_RECORD_OPTIONS,
): void {
  const target = targets.get(topic as object)
  if (target === undefined)
    throw invalidOption('topic', "a topic of onStart's walrus, such as await walrus.topic() or queue.topic", topic)
  const { key, headers, timestamp } = encodeRecordOptions(
    traced(options),
    false,
    undefined,
    target.queue,
    TRANSACTION_OPTIONS,
  )
  const { partition } = options
  if (partition !== undefined && !(Number.isInteger(partition) && partition >= 0))
    throw invalidOption('partition', `the number of a partition of topic ${target.name}`, partition)
  const prepared = value === null && key !== undefined ? null : target.codec.prepare(value, target.name)
  outputs.add(input, target, partition, key, headers, timestamp, prepared)
}

const traced = <Options extends object>(options: Options): Options =>
  propagation.isOn ? withActiveTrace(options) : options

/** The parent checks the options. Only their signal stays here, where it ends the wait. */
function withOptions<Result>(
  options: CallOptions & Record<string, unknown>,
  ask: (packed: Uint8Array) => Promise<Result>,
): Promise<Result> {
  if (typeof options !== 'object' || options === null) throw invalidOption('options', 'an object', options)
  const { signal: given, ...others } = options
  const signal = signalOf({ signal: given })
  signal?.throwIfAborted()
  return unlessAborted(signal, ask(packValue(others, 'msgpack', 'options')))
}

/** Explains a member that only the real object has. */
function limited<Type extends object>(kind: string, members: object): Type {
  return new Proxy(members, {
    get(target, name) {
      if (name in target || typeof name === 'symbol' || name === 'then' || name === 'toJSON')
        return Reflect.get(target, name)
      const message = `with isolation: 'process', ${kind} has only ${Object.keys(target).join(', ')}; for ${name}, open a shared log or connect to the cluster in onStart`
      throw new WalrusError('INVALID_ARGUMENT', message, { field: 'isolation' })
    },
  }) as Type
}
