import type { Topic } from '@walrus-log/actors'

/** Reads the topic's values, ordered by partition. */
export async function valuesOf<Value>(
  topic: Topic<Value>,
  options: Parameters<Topic['read']>[0] = {},
): Promise<Value[]> {
  const values: Value[][] = []
  for await (const batch of topic.read(options)) {
    for (const { partition, value } of batch) {
      values[partition] ??= []
      values[partition].push(value)
    }
  }
  return values.flat()
}

/** Appends the numbers from `from` up to `to`, each to partition `number % partitions`. */
export async function appendNumbers(topic: Topic<number>, from: number, to: number): Promise<void> {
  const { partitions } = topic.config
  const producers = Array.from({ length: partitions }, (_, partition) => topic.producer({ partition }))
  for (let number = from; number < to; number++) {
    const producer = producers[number % partitions]
    while (!producer.send(number)) await producer.ready()
  }
  await Promise.all(producers.map((producer) => producer.close()))
}

export const numbers = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, at) => from + at)
export const sorted = (values: readonly number[]): number[] => [...values].sort((one, other) => one - other)
