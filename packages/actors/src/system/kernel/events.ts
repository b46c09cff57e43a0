import type { Address } from './address.js'
import type { End } from './definition.js'

export const DEAD_LETTER_REASONS = ['no-actor', 'stopped', 'unknown-message', 'thread-ended', 'no-routee'] as const
/** Why a message was not handled. */
export type DeadLetterReason = (typeof DEAD_LETTER_REASONS)[number]

interface OfActor<Type> {
  /** What happened to the actor. */
  type: Type
  /** The actor's path, such as `/bank/account`. */
  path: string
  /** Where the actor runs. */
  address: Address
}

interface Failed extends OfActor<'failed'> {
  /** The error that the actor failed with. */
  error: Error
}

/** The actor was restarted: in its thread, or in a replacement for a thread that ended. */
interface Restarted extends OfActor<'restarted'> {
  /** The number of restarts so far. */
  restarts: number
}

interface Ended extends OfActor<'ended'> {
  /** Why the actor ended. */
  end: End
}

/** Emitted at most once a second. */
interface DeadLettersEvent {
  /** Identifies a report of messages that were not handled. */
  type: 'dead-letters'
  /** The number of dead letters since the previous event of this type. */
  count: number
  /** The number of dead letters since the thread started. */
  total: number
  /** The reason for one sample message among these dead letters. */
  reason: DeadLetterReason
  /** The method of the sample message. */
  method: string
  /** The path of the sample's intended receiver, if known. */
  path: string | undefined
}

/** A lifecycle event of an actor, or a report of dead letters. */
export type ActorEvent = OfActor<'spawned'> | Failed | Restarted | Ended | DeadLettersEvent

export type OnActorEvent = (event: ActorEvent) => void
