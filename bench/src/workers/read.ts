import { type ReadOptions, type Topic, Walrus, type WalrusHandle } from 'walrus-log'

export interface Read {
  topic: string
  /** Whether another thread reads ahead and verifies the batches. If omitted, this thread's default applies. */
  readAhead?: boolean
  /** Whether the records hand out views of the reader's memory, instead of copies that stay valid. */
  reuseMemory?: boolean
}

/** Batches read before timing starts, to warm up the JIT. */
const WARM_UP_BATCHES = 20_000

/** Reads a whole topic, and touches each record's bytes. */
export async function readAll(
  walrus: Walrus,
  { topic, readAhead, reuseMemory }: Read,
): Promise<{ seconds: number; records: number; bytes: number }> {
  const log: Topic<Uint8Array> = await walrus.topic(topic)
  await touch(log, { readAhead, reuseMemory }, WARM_UP_BATCHES)
  const startMs = performance.now()
  const touched = await touch(log, { readAhead, reuseMemory }, Number.POSITIVE_INFINITY)
  return { seconds: (performance.now() - startMs) / 1000, ...touched }
}

async function touch(
  log: Topic<Uint8Array>,
  options: ReadOptions,
  batchesMax: number,
): Promise<{ records: number; bytes: number }> {
  let records = 0
  let bytes = 0
  let batches = 0
  for await (const batch of log.read(options)) {
    for (const record of batch) {
      bytes += record.bytes!.length
      records++
    }
    if (++batches >= batchesMax) break
  }
  return { records, bytes }
}

export async function readInThread(
  input: Read & { handle: WalrusHandle },
): Promise<{ seconds: number; records: number; bytes: number }> {
  const walrus = await Walrus.attach(input.handle)
  const result = await readAll(walrus, input)
  await walrus.close()
  return result
}
