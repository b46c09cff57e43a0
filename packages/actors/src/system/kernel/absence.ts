import { WalrusError } from '@walrus-log/core'
import { type Address, addressKey } from './address.js'
import { stoppedError } from './errors.js'
import type { KernelParts } from './parts.js'

/** Why an ask found no actor at that address, as far as this thread knows: its parent's kernel knows best. */
export function absentError(
  kernel: KernelParts,
  { thread, slot, life, parentThread }: Address,
  method: string,
): WalrusError {
  const child = kernel.remoteChildren.get(addressKey(thread, slot, life))
  const isReturning = child !== undefined && !child.isUnwanted && (child.isLost || child.isArriving)
  if (isReturning) {
    return absent(`the actor is being restarted, and did not get '${method}'; ask again in a moment`)
  }
  // One whose parent lives in its thread goes with it.
  if (parentThread === kernel.thread || parentThread === thread) {
    return stoppedError(method, kernel.watches.endOf(thread, slot, life).error)
  }
  return absent(
    `the actor is not there, and did not get '${method}'; it may be restarting because its thread ended: ask again in a moment, or watch it to learn whether it has ended`,
  )
}

function absent(words: string): WalrusError {
  return new WalrusError('ACTOR_STOPPED', words)
}
