import { type Producer, type Topic, Walrus, type WalrusHandle } from 'walrus-log'
import { makeValues } from '../values.js'
import { bareAppendLatencies } from './bare.js'

/** Returns a function that appends one block of records, awaiting each, and returns their latencies in milliseconds. */
export function appender(
  producer: Producer<Uint8Array>,
  { recordBytes, blockAppends }: LatencyBlocks,
): () => Promise<number[]> {
  const values = makeValues(recordBytes)
  let next = 0
  return async () => {
    const latencies: number[] = []
    for (const end = next + blockAppends; next < end; next++) {
      const startMs = performance.now()
      await producer.append(values[next % values.length])
      latencies.push(performance.now() - startMs)
    }
    return latencies
  }
}

export interface LatencyBlocks {
  topic: string
  recordBytes: number
  blocks: number
  blockAppends: number
  /** The baseline's file. */
  file: string
}

export interface LatencySamples {
  walrus: number[]
  bare: number[]
}

/** Runs blocks alternately on the log and on the baseline, so that both see the same disk conditions. */
export async function alternate(
  input: LatencyBlocks,
  walrusBlock: () => Promise<number[]>,
  bareBlock: () => Promise<number[]>,
): Promise<LatencySamples> {
  const samples: LatencySamples = { walrus: [], bare: [] }
  await walrusBlock()
  await bareBlock()
  for (let block = 0; block < input.blocks; block++) {
    samples.walrus.push(...(await walrusBlock()))
    samples.bare.push(...(await bareBlock()))
  }
  return samples
}

/** Runs the producer and the baseline on this thread. */
export async function latenciesAgainstBare(input: LatencyBlocks & { handle: WalrusHandle }): Promise<LatencySamples> {
  const { handle, topic, recordBytes, blockAppends, file } = input
  const walrus = await Walrus.attach(handle)
  const log: Topic<Uint8Array> = await walrus.topic(topic)
  const producer = log.producer()
  const bareBlock = async (): Promise<number[]> => bareAppendLatencies({ file, recordBytes, count: blockAppends })
  const samples = await alternate(input, appender(producer, input), bareBlock)
  await producer.close()
  await walrus.close()
  return samples
}
