import type { Entities, Topic, Walrus } from 'walrus-log'
import { type Inbox, inbox, type Message } from './inbox.ts'

/** An attempt, as the page shows it. */
export interface Attempt {
  at: string
  id: string
  type: string
  subscriber: string
  attempt: number
  outcome: 'delivered' | 'failed' | 'given up'
  reason?: string
}

export interface Topics {
  inbox: Entities<Inbox>
  /** The events of `inbox`. */
  messages: Topic<Message>
  deadLetters: Topic<Message>
  attempts: Topic<Attempt>
}

const WEEK_MS = 7 * 24 * 3_600_000

export async function openTopics(walrus: Walrus): Promise<Topics> {
  return {
    // One partition, so that the messages are totally ordered.
    inbox: await walrus.entities(inbox, { topic: 'messages', partitions: 1 }),
    messages: await walrus.topic<Message>('messages'),
    deadLetters: await walrus.topic<Message>('dead-letters', { codec: 'msgpack' }),
    // Attempts are only displayed, so appends need not wait for a sync.
    attempts: await walrus.topic<Attempt>('attempts', { codec: 'json', durability: 'os', retention: { ms: WEEK_MS } }),
  }
}
