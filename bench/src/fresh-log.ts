import { type OpenOptions, type Topic, Walrus } from 'walrus-log'
import type { Settings } from './settings.js'
import { makeValues } from './values.js'

/** Opens a log in a new directory, calls `use`, and closes the log. */
export async function withFreshLog<Result>(
  settings: Settings,
  directory: string,
  options: OpenOptions,
  use: (walrus: Walrus) => Promise<Result>,
): Promise<Result> {
  // Use a single writer thread, so that a warm-up on another topic warms up the same thread that is measured.
  const walrus = await Walrus.open(directory, { ...options, writerThreadsMax: 1 })
  try {
    return await use(walrus)
  } finally {
    await settings.profiler?.stop()
    await walrus.close()
  }
}

/** Throws unless the topics hold `count` records in total. Reading them verifies their checksums. */
export async function checkCount(topics: readonly Topic<unknown>[], count: number): Promise<void> {
  let found = 0
  for (const topic of topics) for await (const batch of topic.read()) found += batch.count
  if (found !== count) throw new Error(`${topics[0].name}: ${found} records were read, but ${count} were acknowledged`)
}

/** Throws unless the topic holds exactly `count` records, in order, with the values that were sent. */
export async function checkContent(
  settings: Settings,
  walrus: Walrus,
  topicName: string,
  recordBytes: number,
  count: number,
): Promise<void> {
  // Keep the verification out of the profile.
  await settings.profiler?.stop()
  const topic: Topic<Uint8Array> = await walrus.topic(topicName)
  const values = makeValues(recordBytes)
  let next = 0
  for await (const batch of topic.read()) {
    if (batch.baseOffset !== next)
      throw new Error(`${topicName}: a batch starts at offset ${batch.baseOffset} instead of ${next}`)
    const [first] = batch
    if (Buffer.compare(first.value, values[next % values.length]) !== 0)
      throw new Error(`${topicName}: wrong value at offset ${next}`)
    next += batch.count
  }
  if (next !== count) throw new Error(`${topicName}: ${next} records were read, but ${count} were sent`)
}
