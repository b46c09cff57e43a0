// A process that opens a log, plain or shared, and runs the measurements that its parent asks for.

import { type Topic, Walrus } from 'walrus-log'
import { makeValues } from '../values.js'
import { closedLoop } from './closed-loop.js'
import { answerSteps } from './steps.js'

const AWAITED_BYTES = 200
const BULK_BYTES = 727

const [directory, mode] = process.argv.slice(2)
const walrus = await Walrus.open(directory, { shared: mode === 'shared', writerThreadsMax: 1 })
const awaited: Topic<Uint8Array> = await walrus.topic('awaited')
const values = { awaited: makeValues(AWAITED_BYTES), bulk: makeValues(BULK_BYTES) }

async function recordsPerSecond(work: () => Promise<number>): Promise<number> {
  const startMs = performance.now()
  return ((await work()) * 1000) / (performance.now() - startMs)
}

const steps = {
  awaited: async (clients: number, ms: number) =>
    (await closedLoop({ clients, ms }, () => awaited.append(values.awaited[0]))).perSecond,
  async bulk(name: string, records: number) {
    await using producer = (await walrus.topic(name, { durability: 'os' })).producer()
    return await recordsPerSecond(async () => {
      for (let at = 0; at < records; at++)
        while (!producer.send(values.bulk[at % values.bulk.length])) await producer.ready()
      await producer.flush()
      return records
    })
  },
  async read(name: string, records: number) {
    const topic = await walrus.topic(name)
    return recordsPerSecond(async () => {
      let bytes = 0
      for await (const batch of topic.read()) for (const record of batch) bytes += record.bytes!.length
      if (bytes !== records * BULK_BYTES) throw new Error(`${name} has ${bytes} bytes instead of ${records} records`)
      return records
    })
  },
  remove: (name: string) => walrus.deleteTopic(name),
  /** The longest wait of one caller. */
  pause: async (ms: number) =>
    (await closedLoop({ clients: 1, ms }, () => awaited.append(values.awaited[0]))).longestMs,
  close: () => walrus.close(),
}

export type SharingSteps = typeof steps

answerSteps(steps)
