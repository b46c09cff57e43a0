import { WalrusError } from '@walrus-log/core'
import {
  type FilledSupervision,
  fillSupervision,
  SUPERVISION_DEFAULTS,
  type SupervisionOptions,
} from '../../runtime/supervision.js'
import { checkActorName, checkBoolean, checkChoice, checkCount, checkMs, checkNames, checkShortText } from './checks.js'
import type { SpawnOptions } from './definition.js'

/** An actor's options with their defaults. Actors without options share one object. It is packed as is for other threads. */
export interface FilledOptions {
  readonly loop: 'evented' | 'blocking'
  readonly placement: 'pinned' | 'shared'
  readonly bulkhead: string | undefined
  readonly mailboxBytes: number
  readonly stashMax: number
  readonly supervision: FilledSupervision
}

/** The default mailbox limit, enough for about a thousand small messages from each sending thread. */
export const MAILBOX_BYTES = 256 * 1024
const STASH_MAX = 1_000

export const OPTIONS_OF_MODULES: FilledOptions = Object.freeze({
  loop: 'evented',
  placement: 'pinned',
  bulkhead: undefined,
  mailboxBytes: MAILBOX_BYTES,
  stashMax: STASH_MAX,
  supervision: SUPERVISION_DEFAULTS,
})

/** Actors spawned from a definition run in their parent's thread. */
export const OPTIONS_OF_DEFINITIONS: FilledOptions = Object.freeze({ ...OPTIONS_OF_MODULES, placement: 'shared' })

const KNOWN = ['name', 'args', 'loop', 'placement', 'spread', 'bulkhead', 'mailbox', 'stashMax', 'supervision']
const LOOPS = ['evented', 'blocking']
const PLACEMENTS = ['pinned', 'shared']
const ON_FAILURE = ['restart', 'resume', 'stop', 'escalate']

/** Validates the options and applies the defaults. Throws `INVALID_ARGUMENT`. */
export function fillOptions(options: SpawnOptions<unknown>, defaults: FilledOptions): FilledOptions {
  checkNames('spawn', options, KNOWN)
  if (options.name !== undefined) checkActorName('spawn', options.name)
  const { loop, placement, spread, bulkhead, mailbox, stashMax, supervision } = options
  if (spread !== undefined) checkBoolean('spawn', 'spread', spread)
  if ([loop, placement, bulkhead, mailbox, stashMax, supervision].every((given) => given === undefined)) return defaults
  if (loop !== undefined) checkChoice('spawn', 'loop', loop, LOOPS)
  if (placement !== undefined) checkChoice('spawn', 'placement', placement, PLACEMENTS)
  if (bulkhead !== undefined) checkBulkhead(bulkhead, placement)
  if (mailbox !== undefined) checkNames('spawn', mailbox, ['bytesMax'], 'mailbox.')
  if (mailbox?.bytesMax !== undefined) checkCount('spawn', 'mailbox.bytesMax', mailbox.bytesMax)
  if (stashMax !== undefined) checkCount('spawn', 'stashMax', stashMax, 0)
  if (supervision !== undefined) checkSupervision(supervision)
  return Object.freeze({
    loop: loop ?? defaults.loop,
    placement: placement ?? (bulkhead === undefined ? defaults.placement : 'shared'),
    bulkhead,
    mailboxBytes: mailbox?.bytesMax ?? defaults.mailboxBytes,
    stashMax: stashMax ?? defaults.stashMax,
    supervision: fillSupervision(supervision),
  })
}

function checkBulkhead(bulkhead: unknown, placement: SpawnOptions['placement']): void {
  checkShortText('spawn', 'bulkhead', bulkhead)
  if (placement !== 'pinned') return
  throw new WalrusError(
    'INVALID_ARGUMENT',
    'spawn: an actor with a bulkhead shares its thread, and a pinned one has its own; omit one of the two options',
    { field: 'bulkhead' },
  )
}

export function checkSupervision(supervision: SupervisionOptions): void {
  const times = ['windowMs', 'pauseMs', 'pauseMsMax'] as const
  checkNames('spawn', supervision, ['onFailure', 'restartsMax', ...times], 'supervision.')
  const { onFailure, restartsMax } = supervision
  if (onFailure !== undefined) checkChoice('spawn', 'supervision.onFailure', onFailure, ON_FAILURE)
  if (restartsMax !== undefined) checkCount('spawn', 'supervision.restartsMax', restartsMax, 0)
  for (const name of times) {
    if (supervision[name] !== undefined) checkMs('spawn', `supervision.${name}`, supervision[name])
  }
}
