import { WalrusError } from '@walrus-log/core'
import type { FetchedEntry, NodeMetrics, TextHandler, TopicState } from '#cluster/text/handler.js'

/** An in-memory handler for a single node, whose segments are sealed at three entries. */
export class MemoryHandler implements TextHandler {
  readonly topics = new Map<string, { entries: string[]; cursor: number }>()
  readonly segmentEntries = 3

  async register(topic: string): Promise<void> {
    if (!this.topics.has(topic)) this.topics.set(topic, { entries: [], cursor: 0 })
  }

  async put(topic: string, payload: Uint8Array, _signal?: AbortSignal): Promise<void> {
    this.#topic(topic).entries.push(Buffer.from(payload).toString())
  }

  async get(topic: string, _signal?: AbortSignal): Promise<Uint8Array | undefined> {
    const found = this.#topic(topic)
    if (found.cursor === found.entries.length) return undefined
    return Buffer.from(found.entries[found.cursor++])
  }

  async fetch(topic: string, segment: number, offset: number): Promise<FetchedEntry | undefined> {
    const entry = this.#topic(topic).entries[(segment - 1) * this.segmentEntries + offset]
    return entry === undefined ? undefined : { next: offset + 1, payload: Buffer.from(entry) }
  }

  async state(topic: string): Promise<TopicState> {
    const { entries } = this.#topic(topic)
    const sealed = Math.floor(entries.length / this.segmentEntries)
    const segments = Array.from({ length: sealed + 1 }, (_, index) => index + 1)
    return {
      // These fields are deliberately out of order, to check that the server sends them in the protocol's order.
      segment_leaders: Object.fromEntries(segments.map((segment) => [segment, 1])),
      sealed_segments: Object.fromEntries(segments.slice(0, sealed).map((segment) => [segment, this.segmentEntries])),
      leader_node: 1,
      last_sealed_entry_offset: sealed * this.segmentEntries,
      current_segment: sealed + 1,
    }
  }

  async metrics(): Promise<NodeMetrics> {
    return {
      id: 1,
      state: 'Leader',
      current_term: 1,
      current_leader: 1,
      last_log_index: 7,
      last_applied: { index: 7 },
      membership_config: { membership: { configs: [[1]], nodes: { 1: { addr: '127.0.0.1:6000' } } } },
      replication: { 1: { index: 7 } },
    }
  }

  #topic(name: string): { entries: string[]; cursor: number } {
    const topic = this.topics.get(name)
    if (topic === undefined) throw new WalrusError('UNKNOWN_TOPIC', `there is no topic ${name}`)
    return topic
  }
}
