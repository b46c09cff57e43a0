// How a thread that knows only a module's URL reads from the store. All messages travel over broadcast channels, which
// need no port to be handed over, and whose names derive from the random name in that URL.
//
// 1. The reader sends `Hello` to the thread that owns the `ColdReads`. That starts the fetching thread, and answers with the cache.
// 2. The reader sends `FetchRequest` to the fetching thread, which answers with the block's place in the cache.
// 3. The reader copies the block out.
//
// A reader blocks on its bell, and takes answers from its own channel. It has one request at a time.

import { BroadcastChannel } from 'node:worker_threads'
import type { EncodedError, Extent } from '@walrus-log/core'
import type { StoreSettings } from '../settings.js'
import type { CacheMemory } from './block-cache.js'

export interface Hello {
  /** The name of the reader's channel. */
  replyTo: string
  /** Tells the answer from that of an earlier request, which the reader has given up. */
  serial: number
  /** One word, which is incremented after each answer. */
  bell: Int32Array
}

export interface FetchRequest extends Hello {
  block: Extent
  ahead: Extent[]
}

export interface DropRequest {
  drop: readonly Extent[]
}

export type Answer<Value> = { serial: number } & ({ value: Value } | { error: EncodedError })

/** The data of the fetching thread, which posts one message once it listens. */
export interface FetchingStart {
  channel: string
  store: StoreSettings
  cache: CacheMemory
  timeoutMs: number
  /** Gets the key of each object that a reader has missed, before that reader is answered. */
  missingChannel: string | undefined
}

export const fetchingChannel = (channel: string): string => `${channel}/fetch`

/** A channel that stayed open would also receive what other senders post. */
export function post(name: string, message: unknown): void {
  const channel = new BroadcastChannel(name)
  try {
    channel.postMessage(message)
  } finally {
    channel.close()
  }
}

export function answer<Value>(
  { replyTo, serial, bell }: Hello,
  outcome: { value: Value } | { error: EncodedError },
): void {
  post(replyTo, { serial, ...outcome })
  Atomics.add(bell, 0, 1)
  Atomics.notify(bell, 0)
}

export function listen<Message>(name: string, onMessage: (message: Message) => void): BroadcastChannel {
  const channel = new BroadcastChannel(name)
  channel.onmessage = (event) => onMessage((event as { data: Message }).data)
  return channel
}
