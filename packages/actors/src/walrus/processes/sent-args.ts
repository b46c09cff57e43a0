// The option `args` on its way to a child. It has the encoding of actors' messages, so that it arrives as it would in a thread.

import { invalidOption, Region } from '@walrus-log/core'
import { FLAG_PARCEL } from '../../system/transport/layout.js'
import { MessageDecoder } from '../../system/transport/message-decoder.js'
import { MessageEncoder } from '../../system/transport/message-encoder.js'
import type { RefCodec } from '../../system/transport/sendable.js'
import type { SentArgs } from './messages.js'

/** A child has no actor system, so a ref is refused like any other instance of a class. */
const NO_REFS: RefCodec = { addressOf: () => undefined, refTo: () => undefined }

/** Throws `INVALID_ARGUMENT`. */
export function packArgs(args: unknown): SentArgs {
  const encoder = new MessageEncoder(NO_REFS, 'args')
  encoder.encode([args], 'args')
  const { bytes, encoding } = encoder
  if ((encoding & FLAG_PARCEL) !== 0)
    throw invalidOption('args', "free of shared and transferred memory, because isolation is 'process'", args)
  const region = Region.allocate(bytes)
  encoder.write(region, 0)
  return [encoding, region.view(0, bytes)]
}

export function unpackArgs([encoding, bytes]: SentArgs): unknown {
  const region = Region.allocate(bytes.length)
  region.u8.set(bytes)
  return new MessageDecoder(NO_REFS).decode(region, 0, bytes.length, encoding)[0]
}
