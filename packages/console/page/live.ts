// The overview of all topics, shared by the whole page, with the rates of the last few minutes.

import { createContext } from 'preact'
import { useContext, useRef, useState } from 'preact/hooks'
import { call, type Loaded, type OutputOf, useCall, usePolling } from './calls.js'
import { count } from './format.js'
import { href } from './route.js'

export type Overview = OutputOf<'overview'>
export type TopicSummary = Overview['topics'][number]
export type Backlog = NonNullable<TopicSummary['backlog']>
export type GroupSummary = NonNullable<TopicSummary['groups']>[number]

export interface Live extends Loaded<Overview> {
  /** Oldest first. Includes only the topics that were active or lagging. */
  history: { seconds: number; topics: Map<string, TopicSummary> }[]
  /** How long the current call has been pending, once that is unusually long. Otherwise 0. */
  silentSeconds: number
  /** The value is null unless the log is a cluster. */
  cluster: Loaded<OutputOf<'cluster'>>
}

const HISTORY_LENGTH = 150
const SILENT_SECONDS = 4

export const LiveContext = createContext<Live>({ history: [], cluster: {}, silentSeconds: 0 })
export const useLive = (): Live => useContext(LiveContext)

/** How long the first overview is delayed in views that do not need it. Sampling a thousand topics would slow those views down. */
const HEAD_START_MS = 1000

export function useLiveSource(isAwaited: boolean): Live {
  const [loaded, setLoaded] = useState<Loaded<Overview>>({})
  const history = useRef<Live['history']>([])
  const [isCluster, setIsCluster] = useState(true)
  const cluster = useCall('cluster', {}, isCluster ? 5000 : undefined)
  if (isCluster && (cluster.value === null || cluster.error?.code === 'FORBIDDEN')) setIsCluster(false)
  const [silentSeconds, setSilentSeconds] = useState(0)
  const hasBegun = useRef(false)
  usePolling(async (signal, changed) => {
    const mustWait = !hasBegun.current && !isAwaited
    hasBegun.current = true
    if (mustWait) return HEAD_START_MS
    let seconds = 0
    const clock = setInterval(() => ++seconds >= SILENT_SECONDS && setSilentSeconds(seconds), 1000)
    try {
      const value = await call('overview', { changed }, { signal })
      const active = value.topics.filter(({ rate, groups }) => rate || groups?.some(({ lag }) => lag > 0))
      if (value.topics.some(({ rate }) => rate !== undefined)) {
        const sample = { seconds: value.timeMs / 1000, topics: new Map(active.map((topic) => [topic.name, topic])) }
        history.current = [...history.current.slice(1 - HISTORY_LENGTH), sample]
      }
      setLoaded({ value })
      return value.covered < value.topics.length ? 300 : 2000
    } catch (error) {
      if (!signal.aborted) setLoaded((before) => ({ ...before, error: error as Error }))
      return 2000
    } finally {
      clearInterval(clock)
      setSilentSeconds(0)
    }
  }, 'overview')
  return { ...loaded, history: history.current, cluster, silentSeconds }
}

export const VIEW_OF_KIND = { topic: 'topic', entities: 'entities', 'dead letters': 'letters', queue: 'queue' } as const

/** The view of the group that has failed a dead letter. A queue's workers are named like a group, but are none. */
export const failedByLink = (overview: Overview | undefined, topic: string, group: string): string =>
  overview?.topics.some(
    ({ name, kind, groups }) => name === topic && kind === 'queue' && !groups?.some((each) => each.group === group),
  )
    ? href('queue', { topic, state: 'failed' })
    : href('group', { topic, group })

/** Marks a number of pending dead letters as an upper bound, unless all of them were counted. */
export const upTo = (letters: { isComplete: boolean } | undefined): string =>
  letters?.isComplete === false ? 'up to ' : ''

/** A group's pending dead letters. If some topic's letters were not all counted, the group may have more. */
export function lettersOfGroup(
  overview: Overview | undefined,
  topic: string,
  group: string,
): { pending: number; text: string } {
  const lists = (overview?.topics ?? []).flatMap(({ letters }) => letters ?? [])
  const pending = lists
    .flatMap(({ groups }) => groups)
    .reduce((sum, each) => sum + (each.topic === topic && each.group === group ? each.count : 0), 0)
  return { pending, text: `${lists.every(({ isComplete }) => isComplete) ? '' : 'at least '}${count(pending)}` }
}
