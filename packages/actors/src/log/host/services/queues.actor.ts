// The entry point of the thread that runs a plain log's queues. It attaches to the log, and needs the host only to trim, and to open a queue that no
// attached thread has opened.

import {
  type AnswerMessage,
  answerCall,
  type CallMessage,
  Calls,
  encodeError,
  internStrings,
  systemErrorCode,
} from '@walrus-log/core'
import { withinDeadline } from '../../../runtime/deadline.js'
import { threadData, threadPort } from '../../../runtime/threads/start-thread.js'
import { relayWarnings } from '../../../runtime/threads/thread-warnings.js'
import type { TopicPlace } from '../../client/place.js'
import { storeFencedError } from '../../common/errors.js'
import { SharedPartition } from '../../common/shared-partition.js'
import { RelayHub } from '../../forward/relay-hub.js'
import type { RelayedRequest } from '../../queue/protocol/messages.js'
import type { ScheduleTarget } from '../../schedule/protocol.js'
import { notifyHostOnExit } from '../attach/ended-threads.js'
import { connectToHost } from '../attach/host-connection.js'
import { HostQueues } from './host-queues.js'
import type { QueueHostCalls, QueueThreadCalls, QueueThreadData } from './queue-messages.js'

/** A service waits for its trim before it ends, and its successor for that. A blocked host trims later, which is just as safe. */
const TRIM_WAIT_MS = 5000

const { handle, isRestart } = threadData<QueueThreadData>()
const { client, connection } = connectToHost(handle)
const { memory } = client
const host = new Calls<QueueHostCalls>((_to, call) => threadPort().postMessage(call))
/** By topic. */
const places = new Map<string, TopicPlace>()
let expected: number[] = []

const isDeleted = ({ partitions }: TopicPlace): boolean => new SharedPartition(memory, partitions[0].slot).isDeleted

function prepare(place: TopicPlace): TopicPlace {
  for (const [topic, known] of places) if (isDeleted(known)) places.delete(topic)
  places.set(place.config.name, internStrings(place))
  return place
}

async function open(target: ScheduleTarget): Promise<TopicPlace> {
  const known = places.get(target.topic)
  if (known?.config.createdMs === target.createdMs && !isDeleted(known)) return known
  return prepare(await host.ask(undefined, 'open', target))
}

async function run(): Promise<void> {
  relayWarnings()
  notifyHostOnExit(client, handle.host)
  const queues = await HostQueues.open({
    client,
    fileSystem: handle.fileSystem,
    open,
    trim: (slot, before) => withinDeadline(host.ask(undefined, 'trim', slot, before), TRIM_WAIT_MS),
    onFailed: (what, error) => void host.ask(undefined, 'onFailed', what, encodeError(error)),
    isExpected: (worker) => isRestart || expected.includes(worker),
  })
  async function queue(request: RelayedRequest): Promise<unknown> {
    if (request.op !== 'leave' && memory.isFenced) throw storeFencedError()
    return queues.handle(request).catch((error) => {
      // Fencing closes the services.
      throw systemErrorCode(error) === 'CLOSED' && memory.isFenced ? storeFencedError() : error
    })
  }
  const hub = new RelayHub(memory, client.machine, { queue })
  const poll = (): boolean => {
    hub.poll()
    return true
  }
  client.doorbell.listen({ poll })
  const methods: QueueThreadCalls = {
    ready() {},
    expect(workers) {
      expected = workers
    },
    prepare: (place) => void prepare(place),
    threadEnded: (ended) => queues.threadEnded(ended),
    stopGranting: () => queues.stopGranting(),
    onFenced: () => queues.onFenced(),
    async stop() {
      await queues.close()
      await connection.close()
      client.close()
      connection.leave()
    },
  }
  threadPort().on('message', (message: CallMessage | AnswerMessage) => {
    if (message[0] === 'call') answerCall(methods, message, (answer) => threadPort().postMessage(answer))
    else host.receive(message)
  })
}

void run()
