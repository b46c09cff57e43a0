import { type Topic, Walrus, type WalrusHandle } from 'walrus-log'
import { makeValues } from '../values.js'

export interface Produce {
  topic: string
  recordBytes: number
  count: number
  /** How to wait when the lane is full: by blocking the thread, or with `await`. */
  wait: 'block' | 'await'
}

/** Sends `count` records as fast as the lane accepts them. Returns the seconds from the first send to the last acknowledgement. */
export async function produce(walrus: Walrus, { topic, recordBytes, count, wait }: Produce): Promise<number> {
  const log: Topic<Uint8Array> = await walrus.topic(topic)
  const producer = log.producer()
  const values = makeValues(recordBytes)
  const mask = values.length - 1
  const startMs = performance.now()
  if (wait === 'block') {
    for (let index = 0; index < count; index++) while (!producer.send(values[index & mask])) producer.readySync()
  } else {
    for (let index = 0; index < count; index++) while (!producer.send(values[index & mask])) await producer.ready()
  }
  await producer.flush()
  const seconds = (performance.now() - startMs) / 1000
  await producer.close()
  return seconds
}

export interface ProduceInThread extends Produce {
  handle: WalrusHandle
  /** Records that are sent to a separate topic first, to warm up the JIT on this thread and on the writer's. */
  warmUp: Produce
}

/** Attaches to the log from a worker, and runs `produce`. */
export async function produceInThread({ handle, warmUp, ...measured }: ProduceInThread): Promise<number> {
  const walrus = await Walrus.attach(handle)
  await produce(walrus, warmUp)
  const seconds = await produce(walrus, measured)
  await walrus.close()
  return seconds
}

export interface ProduceInLockstep {
  handle: WalrusHandle
  topic: string
  recordBytes: number
  batchRecords: number
  seconds: number
}

/**
 * Repeatedly sends a batch and awaits its acknowledgement, so that this thread and the writer alternate. Avoids `appendBatch`, whose
 * allocations would keep the GC's helper threads busy. Returns the number of records sent.
 */
export async function produceInLockstep(input: ProduceInLockstep): Promise<number> {
  const { handle, topic, recordBytes, batchRecords, seconds } = input
  const walrus = await Walrus.attach(handle)
  const log: Topic<Uint8Array> = await walrus.topic(topic)
  const producer = log.producer()
  const values = makeValues(recordBytes)
  const mask = values.length - 1
  const endMs = performance.now() + seconds * 1000
  let count = 0
  while (performance.now() < endMs) {
    for (const end = count + batchRecords; count < end; count++) {
      while (!producer.send(values[count & mask])) await producer.ready()
    }
    await producer.flush()
  }
  await producer.close()
  await walrus.close()
  return count
}
