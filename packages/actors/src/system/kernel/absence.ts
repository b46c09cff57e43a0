import { WalrusError } from '@walrus-log/core'
import { type Address, addressKey } from './address.js'
import { stoppedError } from './errors.js'
import type { KernelParts } from './parts.js'

/** The error for an ask that found no actor at its address. Only the parent's kernel knows for certain whether the actor is restarting. */
export function absentError(
  kernel: KernelParts,
  { thread, slot, life, parentThread }: Address,
  method: string,
): WalrusError {
  const child = kernel.remoteChildren.get(addressKey(thread, slot, life))
  const isReturning = child !== undefined && !child.isUnwanted && (child.isLost || child.isArriving)
  if (isReturning) {
    return absent(`the actor is being restarted, and did not receive '${method}'; ask again in a moment`)
  }
  // The check above is conclusive for a local parent. An actor that shared its parent's thread is never restarted elsewhere.
  if (parentThread === kernel.thread || parentThread === thread) {
    return stoppedError(method, kernel.watches.endOf(thread, slot, life).error)
  }
  return absent(
    `the actor was not found, and did not receive '${method}'; it may be restarting because its thread ended: ask again in a moment, or watch it to learn whether it has ended`,
  )
}

function absent(message: string): WalrusError {
  return new WalrusError('ACTOR_STOPPED', message)
}
