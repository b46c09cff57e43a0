// The types of what a module gets with `isolation: 'process'`.

import type { CallOptions } from '../../log/common/call-options.js'
import type { JobQueue } from '../../log/queue/job-queue.js'
import type { QueueOptions } from '../../log/queue/queue-options.js'
import type { Topic } from '../../log/topic.js'
import type { TopicOptions } from '../../log/topic-options.js'

/** A topic in a handler's process. Append to it, or pass it to `transaction.append`. */
export interface ProcessTopic<Value = unknown> extends Pick<Topic<Value>, 'name' | 'append'> {
  /** @ignore Lets `transaction.append` accept the topic, and infer the type of its values. Using it throws. */
  readonly producer: Topic<Value>['producer']
}

/** A queue in a handler's process. */
export interface ProcessQueue<In = unknown> extends Pick<JobQueue<In>, 'add'> {
  /** The queue's topic, with which a transaction adds a job. */
  readonly topic: ProcessTopic<In>
}

/** The log in a handler's process. The parent makes its calls. Any other member of `Walrus` throws `INVALID_ARGUMENT`. */
export interface ProcessWalrus {
  /** The same as `Walrus.directory`. */
  readonly directory: string
  /** Opens a topic, like `Walrus.topic`. */
  topic<Value = unknown>(name: string, options?: TopicOptions & CallOptions): Promise<ProcessTopic<Value>>
  /** Opens a queue, like `Walrus.queue`. */
  queue<In = unknown>(name: string, options?: QueueOptions): Promise<ProcessQueue<In>>
}

/** The argument of a module's `onStart` with `isolation: 'process'`. A module that uses this type also runs on threads. */
export interface ProcessStartContext<Args = unknown> {
  /** The log, with only the calls that a child process has. */
  readonly walrus: ProcessWalrus
  /** A copy of the option `args`. */
  readonly args: Args
}
