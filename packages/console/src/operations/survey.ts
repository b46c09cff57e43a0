// The console's cached summary of all topics. Each request refreshes a bounded number of topics, so its cost does not grow with the log,
// and nothing runs while no page is open.
//
// Invariant: `#entries` holds the topics of the last listing. An entry without `sampledMs` has never been sampled.

import type {
  BufferStats,
  DeadLetterList,
  GroupDescription,
  GroupMember,
  InFlightRecord,
  StoreStats,
  Topic,
  TopicInfo,
  Walrus,
} from '@walrus-log/actors'
import { IN_FLIGHT_LIMIT_MAX, type MemberIdentity, REDRIVE_GROUP, systemErrorCode } from '@walrus-log/core'
import { isOwnPart } from '../records/find.js'
import { type Shown, showBytes } from '../records/shown.js'
import { holdsLetters } from './letters.js'
import { describeQueue, type QueueDescription } from './queues.js'

export interface Overview {
  timeMs: number
  topics: TopicSummary[]
  /** How many topics have been sampled so far. */
  covered: number
  /** The writing process's store statistics, if the log has an object store. */
  store?: StoreStats | undefined
}

export interface TopicSummary extends Pick<TopicInfo, 'name' | 'partitions' | 'codec'> {
  kind: 'topic' | 'entities' | 'dead letters' | 'queue'
  records?: number
  /** The size of the topic's segments after any compression, counting one replica. Omitted until it has been measured. */
  storedBytes?: number | undefined
  /** Records per second between the last two samples. */
  rate?: number | undefined
  groups?: GroupSummary[]
  buffer?: BufferStats | undefined
  /** Unless `isComplete`, `pending` is an upper bound, and the other counts are lower bounds. */
  letters?: Pick<DeadLetterList, 'pending' | 'isComplete' | 'errors' | 'groups'>
  reminders?: {
    pending: number
    failing: number
    overdue: number
    example?: { key: string; name: string; error?: string }
  }
  /** In a cluster: the messages that wait in an entity type's inbox. */
  backlog?: Backlog | undefined
  /** A queue's `records` and `rate` also count the entries in which it stores its state. */
  queue?: QueueDescription | undefined
  /** Why the last sample failed. */
  error?: string | undefined
}

export interface GroupSummary
  extends Pick<GroupDescription, 'group' | 'lag' | 'lagSeconds' | 'dropped' | 'isPaused' | 'outputs'> {
  /** Whether the group has lost records to retention or a trim within the last day, or has yet to skip some. */
  hasNewDrops?: boolean | undefined
  members: number
  blocked?: GroupMember | undefined
  retrying: number
  /** In a group that lags: the record that runs alone, or else the one that has been running longest. */
  running?: RunningRecord | undefined
  /** In a group that lags: the last error of its oldest record that waits for a retry. */
  error?: string | undefined
  rate?: number | undefined
  /** The entity type to which the group delivers its records. */
  entities?: string | undefined
}

export interface RunningRecord extends Pick<InFlightRecord, 'partition' | 'offset' | 'member' | 'isAlone'> {
  key: Shown | null
  seconds: number
}

export interface Backlog {
  messages: number
  /** The age of the oldest message. Omitted if the caller may not read it. */
  seconds: number | undefined
  blocked?: GroupMember | undefined
  /** The processes for which messages wait, with the most messages first. Partitions that no process runs have no `member`. */
  owners: { member?: MemberIdentity | undefined; partitions: number[]; messages: number }[]
}

interface Entry {
  config: TopicInfo
  summary: TopicSummary
  topic?: Topic<unknown>
  /** Set for an entity type whose inbox the caller can see. */
  hasInbox?: boolean
  sampledMs?: number
  /** Set once its first sample has ended. Until then, its summary may lack what needs attention. */
  isCovered?: boolean
  /** The counts at `sampledMs`: records handled by each group and, under the key null, the sum of the partitions' end offsets. */
  counts: Map<string | null, number>
  /** The groups whose records in flight the caller may not list. Asking again would only fill the nodes' logs. */
  forbidden: Set<string>
  holdsLetters?: boolean | undefined
  /** The sum of its end offsets when it was last found to hold no dead letters, and the earliest time for another look. */
  plain?: { end: number | undefined; againMs: number }
  /** The topic's state when its dead letters were last counted. */
  lettersState?: string
  /** The earliest time at which reminders and dead letters are recounted. */
  countAfterMs: number
  /** The topic's state when its size was last measured, and the earliest time at which it is measured again. */
  measured?: { state: string; againMs: number }
}

/** After this time, a request returns the data gathered so far. */
const ANSWER_MS = 100
/** The minimum pause between rounds, so that several pages share one round. */
const ROUND_MS = 1500
const LISTING_MS = 5000
/** How many topics each round samples: the high-priority topics, and the remaining topics in rotation. */
const BUSY_TOPICS = 30
const OTHER_TOPICS = 30
const SAMPLES_AT_ONCE = 8
/** The pause after a count, as a multiple of the time that the count took. The pause is long because counting reads a whole topic. */
const COUNT_PAUSE_FACTOR = 50
/** No measurement of a size starts later than this after a round. The remaining topics wait for the next round. */
const MEASURING_MS = 300
/** Limits the pause after a measurement. An unchanged topic is also measured again after this time, because compression shrinks it. */
const SIZE_PAUSE_MS = 60_000
/** A topic that grows is checked for dead letters at most this often. */
const PLAIN_PAUSE_MS = 10_000
const LETTERS_EXAMINED_MAX = 2000
const ERRORS_SHOWN = 20
/** How long a round waits for a queue. The first request replays its log, which takes a few seconds with a million jobs. */
const QUEUE_ANSWER_MS = 5000
const NEW_DROPS_MS = 86_400_000
/** The members of a group with less lag than this are not asked what they are running. */
const ASKING_LAG_SECONDS = 5
/** The buffer that a `TOPIC_FULL` names. */
const FULL_BUFFER = /\bTOPIC_FULL: ([^\s/]+)\/\d+ /

const surveys = new WeakMap<Walrus, Survey>()

export class Survey {
  readonly #walrus: Walrus
  #entries = new Map<string, Entry>()
  #listedMs = Number.NEGATIVE_INFINITY
  #isSampling = false
  #isMeasuring = false
  /** The requests that wait for the round. `Promise.race` would keep each of them for as long as a round hangs. */
  readonly #waiting = new Set<() => void>()
  #roundEndedMs = Number.NEGATIVE_INFINITY
  #store: StoreStats | undefined

  private constructor(walrus: Walrus) {
    this.#walrus = walrus
  }

  static of(walrus: Walrus): Survey {
    if (!surveys.has(walrus)) surveys.set(walrus, new Survey(walrus))
    return surveys.get(walrus)!
  }

  /** `changed` names a topic that an action has just changed. It is recounted first. */
  async overview(changed?: string): Promise<Overview> {
    await this.#list()
    const entry = this.#entries.get(changed ?? '')
    if (entry !== undefined) await this.#sample(Object.assign(entry, { countAfterMs: 0 }))
    if (!this.#isSampling && performance.now() - this.#roundEndedMs >= ROUND_MS) void this.#runRound()
    if (this.#isSampling) await this.#roundOrTimeout()
    const entries = [...this.#entries.values()]
    const covered = entries.filter(({ isCovered }) => isCovered).length
    return { timeMs: Date.now(), topics: entries.map(({ summary }) => summary), covered, store: this.#store }
  }

  #roundOrTimeout(): Promise<void> {
    return new Promise((resolve) => {
      const end = (): void => {
        clearTimeout(timer)
        this.#waiting.delete(end)
        resolve()
      }
      const timer = setTimeout(end, ANSWER_MS)
      this.#waiting.add(end)
    })
  }

  async #list(): Promise<void> {
    if (performance.now() - this.#listedMs < LISTING_MS) return
    const all = await this.#walrus.topics()
    const configs = all.filter((config) => !isOwnPart(config))
    const entryOf = (config: TopicInfo): Entry => {
      const { name, partitions, codec, createdAt, owner } = config
      const known = this.#entries.get(name)
      if (known?.config.createdAt === createdAt) return Object.assign(known, { config })
      const kind = owner === 'events' ? 'entities' : owner === 'queue' ? 'queue' : 'topic'
      const summary: TopicSummary = { name, partitions, codec, kind }
      return { config, summary, counts: new Map(), forbidden: new Set(), countAfterMs: 0 }
    }
    this.#entries = new Map(configs.map((config) => [config.name, entryOf(config)]))
    const inboxes = new Set(all.filter(({ owner }) => owner === 'inbox').map(({ name }) => name))
    for (const [name, entry] of this.#entries) entry.hasInbox = inboxes.has(`${name}.inbox`)
    this.#listedMs = performance.now()
  }

  /** Never rejects. */
  async #runRound(): Promise<void> {
    this.#isSampling = true
    const entries = [...this.#entries.values()]
    const known = entries.filter(({ sampledMs }) => sampledMs !== undefined)
    const busy = known
      .filter((entry) => weightOf(entry) > 0)
      .sort((one, other) => weightOf(other) - weightOf(one))
      .slice(0, BUSY_TOPICS)
    const others = known
      .filter((entry) => !busy.includes(entry))
      .sort((one, other) => one.sampledMs! - other.sampledMs!)
    const fresh = entries
      .filter(({ sampledMs }) => sampledMs === undefined)
      .sort((one, other) => weightOf(other) - weightOf(one))
    const queue = [...busy, ...fresh, ...others.slice(0, OTHER_TOPICS)].values()
    const work = async (): Promise<void> => {
      for (const entry of queue) await this.#sample(entry)
    }
    try {
      this.#store = (await this.#walrus.publishedStats())?.store
    } catch {
      this.#store = undefined
    }
    await Promise.all(Array.from({ length: SAMPLES_AT_ONCE }, work))
    this.#isSampling = false
    this.#roundEndedMs = performance.now()
    for (const end of this.#waiting) end()
    if (!this.#isMeasuring) void this.#measureSizes()
  }

  /** Never rejects. No round waits for it, because a size needs every segment's index and, in a cluster, every partition's leader. */
  async #measureSizes(): Promise<void> {
    this.#isMeasuring = true
    const startMs = performance.now()
    const stateOf = ({ counts, summary }: Entry): string => `${counts.get(null)} ${summary.records}`
    const dueMsOf = (entry: Entry): number =>
      (entry.measured?.againMs ?? 0) + (entry.measured?.state === stateOf(entry) ? SIZE_PAUSE_MS : 0)
    const due = [...this.#entries.values()].filter((entry) => entry.topic !== undefined && dueMsOf(entry) <= startMs)
    for (const entry of due.sort((one, other) => dueMsOf(one) - dueMsOf(other))) {
      const [beganMs, state] = [performance.now(), stateOf(entry)]
      if (beganMs - startMs > MEASURING_MS) break
      // A topic that cannot be read is reported by its sample.
      entry.summary.storedBytes = (await entry.topic!.stats().catch(() => undefined))?.storedBytes
      const endedMs = performance.now()
      entry.measured = { state, againMs: endedMs + Math.min(COUNT_PAUSE_FACTOR * (endedMs - beganMs), SIZE_PAUSE_MS) }
    }
    this.#isMeasuring = false
  }

  /** Never rejects. */
  async #sample(entry: Entry): Promise<void> {
    const { summary } = entry
    try {
      entry.topic ??= await this.#walrus.topic<unknown>(summary.name, { create: false })
      const groups = await entry.topic.groups()
      await this.#noteGroups(entry, groups)
      summary.buffer = entry.config.bufferBytes ? (await entry.topic.stats()).buffer : undefined
      summary.backlog = entry.hasInbox ? await backlogOf(this.#walrus, summary.name) : undefined
      if (summary.kind === 'queue') summary.queue = await queueOf(this.#walrus, summary.name)
      else await this.#count(entry, entry.topic, groups.find(({ group }) => group === REDRIVE_GROUP)?.lag)
      summary.error = undefined
    } catch (error) {
      const code = systemErrorCode(error)
      summary.queue = undefined
      if (code === 'UNKNOWN_TOPIC') this.#entries.delete(summary.name)
      // Do not report `FORBIDDEN`, so that a caller whose token may only describe a topic still sees the topic's size.
      else if (code !== 'FORBIDDEN') summary.error = (error as Error).message
      entry.sampledMs = performance.now()
    }
    entry.isCovered = true
  }

  async #noteGroups(entry: Entry, groups: readonly GroupDescription[]): Promise<void> {
    const { summary, counts, sampledMs } = entry
    const offsets = entry.topic!.offsets()
    const end = offsets.reduce((sum, { next }) => sum + next, 0)
    entry.sampledMs = performance.now()
    entry.counts = new Map()
    const rateOf = (name: string | null, count: number): number | undefined => {
      entry.counts.set(name, count)
      const before = counts.get(name)
      return before === undefined
        ? undefined
        : (Math.max(count - before, 0) * 1000) / Math.max(entry.sampledMs! - sampledMs!, 1)
    }
    summary.partitions = offsets.length
    summary.records = offsets.reduce((sum, { first, next }) => sum + next - first, 0)
    summary.rate = rateOf(null, end)
    const summaries = groups
      .filter(({ group }) => group !== REDRIVE_GROUP)
      .map(({ group, lag, lagSeconds, dropped, droppedAt = Date.now(), isPaused, outputs, members, deliveries }) => ({
        ...{ group, lag, lagSeconds, isPaused, outputs, members: members.length, retrying: deliveries?.retrying ?? 0 },
        ...(dropped && { dropped, hasNewDrops: Date.now() - droppedAt < NEW_DROPS_MS }),
        rate: rateOf(group, end - lag),
        blocked: longestBlocked(members),
        entities: members.map(({ name }) => /^entities (\S+)$/.exec(name ?? '')?.[1]).find(Boolean),
      }))
    summary.groups = await Promise.all(summaries.map(async (each) => ({ ...each, ...(await inFlightOf(entry, each)) })))
  }

  async #count(entry: Entry, topic: Topic<unknown>, redriveLag: number | undefined): Promise<void> {
    const { summary } = entry
    const end = entry.counts.get(null)
    const { plain } = entry
    if (!entry.holdsLetters && (plain === undefined || (plain.end !== end && performance.now() >= plain.againMs))) {
      entry.holdsLetters = await holdsLetters(topic)
      if (entry.holdsLetters === false) entry.plain = { end, againMs: performance.now() + PLAIN_PAUSE_MS }
    }
    if (entry.holdsLetters) summary.kind = 'dead letters'
    const lettersState = `${end} ${summary.records} ${redriveLag}`
    const beganMs = performance.now()
    if (beganMs < entry.countAfterMs || summary.kind === 'topic') return
    if (summary.kind === 'entities') {
      const { reminders, ...counts } = await (await this.#walrus.storedEntities(summary.name)).reminders({ limit: 1 })
      const [first] = reminders
      summary.reminders = {
        ...counts,
        ...(first && { example: { key: first.key, name: first.name, error: first.error } }),
      }
    } else if (lettersState !== entry.lettersState) {
      const list = await topic.deadLetters({ limit: 0, examineMax: LETTERS_EXAMINED_MAX })
      const { pending, isComplete, errors } = list
      // Keep the earlier groups, so that a topic with no pending letters stays connected in the diagram.
      const groups =
        list.count > 0 ? list.groups : (summary.letters?.groups ?? []).map((each) => ({ ...each, count: 0 }))
      summary.letters = { pending, isComplete, errors: errors.slice(0, ERRORS_SHOWN), groups }
      entry.lettersState = lettersState
    }
    entry.countAfterMs = performance.now() + COUNT_PAUSE_FACTOR * (performance.now() - beganMs)
  }
}

/** Never rejects. Does not ask a group with a blocked member, because the round would wait for its answer. */
async function inFlightOf(
  { topic, forbidden }: Entry,
  summary: GroupSummary,
): Promise<Pick<GroupSummary, 'running' | 'error' | 'outputs'> | undefined> {
  const { group, members, blocked, lagSeconds = 0 } = summary
  if (members === 0 || blocked || lagSeconds < ASKING_LAG_SECONDS || forbidden.has(group)) return undefined
  try {
    const records = await topic!.inFlight(group, { limit: IN_FLIGHT_LIMIT_MAX })
    const error = records.find((each) => each.error !== null)?.error?.split('\n', 1)[0]
    const running = records
      .filter(({ state }) => state === 'running')
      .sort((one, other) => one.startedAt! - other.startedAt!)
    // Only a transaction records its outputs. A handler's own append shows one when it is refused.
    const full = FULL_BUFFER.exec(error ?? '')?.[1]
    const outputs = full === undefined ? summary.outputs : [...new Set([full, ...(summary.outputs ?? [])])]
    if (running.length === 0) return { error, outputs }
    const { partition, offset, key, member, startedAt, isAlone } = running.find(({ isAlone }) => isAlone) ?? running[0]
    const seconds = Math.max(Date.now() - startedAt!, 0) / 1000
    return {
      error,
      outputs,
      running: { partition, offset, key: key && showBytes(key), member, seconds, ...(isAlone && { isAlone }) },
    }
  } catch (error) {
    if (systemErrorCode(error) === 'FORBIDDEN') forbidden.add(group)
    return undefined
  }
}

async function queueOf(walrus: Walrus, name: string): Promise<QueueDescription> {
  const signal = AbortSignal.timeout(QUEUE_ANSWER_MS)
  try {
    return await describeQueue(walrus, await walrus.queue(name, { mustExist: true, signal }), signal)
  } catch (error) {
    throw signal.aborted ? new Error(`the queue has not answered within ${QUEUE_ANSWER_MS / 1000} s`) : error
  }
}

async function backlogOf(walrus: Walrus, type: string): Promise<Backlog | undefined> {
  const inbox = await walrus.topic<unknown>(`${type}.inbox`, { create: false })
  const group = (await inbox.groups()).find(({ group }) => group === 'entities')
  if (!group?.lag) return undefined
  const members = new Map(group.members.map(({ id, host, pid }) => [id, { host, pid }]))
  // A process has a member on each of its threads.
  const owners = new Map<string | undefined, Backlog['owners'][number]>()
  for (const { partition, member: id, lag } of group.partitions) {
    if (lag === 0) continue
    const member = id === null ? undefined : members.get(id)
    const key = JSON.stringify(member)
    const owner: Backlog['owners'][number] = owners.get(key) ?? { member, partitions: [], messages: 0 }
    owners.set(key, owner)
    owner.partitions.push(partition)
    owner.messages += lag
  }
  const byMessages = [...owners.values()].sort((one, other) => other.messages - one.messages)
  return { messages: group.lag, seconds: group.lagSeconds, owners: byMessages, blocked: longestBlocked(group.members) }
}

const longestBlocked = (members: readonly GroupMember[]): GroupMember | undefined =>
  members.filter(({ blockedMs }) => blockedMs).sort((one, other) => other.blockedMs! - one.blockedMs!)[0]

function weightOf({ summary }: Entry): number {
  const { name, kind, groups = [], rate = 0, letters, reminders, backlog, queue, buffer, error } = summary
  const isTroubled =
    error !== undefined ||
    letters?.pending ||
    reminders?.failing ||
    backlog ||
    buffer?.bytes ||
    queue?.counts.waiting ||
    queue?.oldestRunning?.isOverlong ||
    queue?.workers?.some(({ blockedSeconds, outage, shortage }) => blockedSeconds ?? outage ?? shortage) ||
    groups.some(({ lag }) => lag > 0)
  // Before the first sample, only the name can suggest a dead-letter topic.
  const mayMatter = kind !== 'topic' || /dead|dlq|fail/i.test(name)
  return (isTroubled ? 8 : 0) + (rate > 0 ? 4 : 0) + (mayMatter ? 2 : 0) + (groups.length > 0 ? 1 : 0)
}
