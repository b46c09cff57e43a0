// The stored forms of a deletion.
//
// Among the events it is a control record, whose header `deleted` says where the answers ended. Among the states it is a tombstone. If the
// key has to remember records of subscriptions, it keeps the initial state, with the header `deleted`.

import type { StoredRecord } from './entity-log.js'

/** Of a deletion: it has forgotten the answers below this offset. Undefined for other events. */
export function answersForgotten({ headers }: StoredRecord): number | undefined {
  return headers?.['deleted'] as number | undefined
}

export function isDeletion(event: StoredRecord): boolean {
  return answersForgotten(event) !== undefined
}

/** `below`: what the key's last deletion says. Answers without an id still end what the key's events have begun. */
export function isForgotten(answer: StoredRecord, below: number | undefined): boolean {
  return below !== undefined && answer.offset < below && answer.headers?.['id'] !== undefined
}

export function isDeletedState({ bytes, headers }: StoredRecord): boolean {
  return bytes === null || headers?.['deleted'] === true
}

/** The method of the message that deletes an entity. It is no identifier, so no handler has that name by accident. */
export const DELETE_METHOD = 'walrus:delete'
