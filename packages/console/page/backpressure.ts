// Follows a chain of full buffers to the group that holds them all. Pure.

import type { TopicSummary } from './live.js'

/** A full buffer whose slowest group waits for no other. */
export interface Bottleneck {
  topic: string
  /** Null if the buffer has no group. */
  group: string | null
  /** The full buffers that wait for it, its own first. */
  buffers: string[]
  /** The groups that wait for room in one of those, in the order of the flow. */
  stages: HeldStage[]
}

export interface HeldStage {
  topic: string
  group: string
  /** The full buffer that it writes. */
  output: string
}

export const isFull = ({ buffer }: Pick<TopicSummary, 'buffer'>): boolean => buffer !== undefined && buffer.fill >= 1

export function bottlenecksOf(topics: readonly TopicSummary[]): Bottleneck[] {
  const holders = new Map(topics.filter(isFull).map(({ name, buffer }) => [name, buffer!.slowestGroup]))
  const stages = topics.flatMap(({ name: topic, groups = [] }) =>
    groups.flatMap(({ group, lag, isPaused, outputs }) => {
      const output = lag > 0 && !isPaused ? outputs?.find((each) => holders.has(each)) : undefined
      return output === undefined ? [] : [{ topic, group, output }]
    }),
  )
  /** By buffer: how far it is from the cause. */
  const depths = new Map<string, number>()
  const lastOf = (start: string): string => {
    const chain = [start]
    for (;;) {
      const at = chain.at(-1)!
      depths.set(start, chain.length)
      const output = stages.find(({ topic, group }) => topic === at && group === holders.get(at))?.output
      if (output === undefined) return at
      // Every buffer of a cycle must lead to the same one.
      if (chain.includes(output)) return chain.slice(chain.indexOf(output)).sort()[0]
      chain.push(output)
    }
  }
  return Array.from(Map.groupBy(holders.keys(), lastOf), ([topic, buffers]) => {
    const group = holders.get(topic)!
    return {
      ...{ topic, group, buffers: [topic, ...buffers.filter((buffer) => buffer !== topic)] },
      stages: stages
        .filter((stage) => buffers.includes(stage.output) && (stage.topic !== topic || stage.group !== group))
        .sort((one, other) => depths.get(other.output)! - depths.get(one.output)!),
    }
  })
}

/** What the group waits for, if that is room in a buffer. */
export function waitOf(
  bottlenecks: readonly Bottleneck[],
  topic: string,
  group: string,
): { output: string; cause: Bottleneck } | undefined {
  for (const cause of bottlenecks) {
    const stage = cause.stages.find((each) => each.topic === topic && each.group === group)
    if (stage !== undefined) return { output: stage.output, cause }
  }
  return undefined
}

/** The bottleneck whose cause is this group. */
export const causedBy = (bottlenecks: readonly Bottleneck[], topic: string, group: string): Bottleneck | undefined =>
  bottlenecks.find((each) => each.topic === topic && each.group === group)
