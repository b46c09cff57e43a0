import { decodeError, type EncodedError, encodeError, isError } from '@walrus-log/core'
import { type TransferHandler, transferHandlers } from 'comlink'
import type { WireMessage } from './wire-message.js'

/** What a call threw, as comlink sends it, and beside it what comlink would leave out: code, fields and causes of an error. */
interface Thrown {
  isError: boolean
  value: unknown
  whole?: EncodedError | Error
}

type ThrowHandler = TransferHandler<{ value: unknown }, Thrown>

const comlinks = transferHandlers.get('throw') as ThrowHandler

/** In place of comlink's own. The other side may have that one: to it, what is sent is as it ever was. */
export const throwHandler: ThrowHandler = {
  canHandle: comlinks.canHandle,
  serialize(thrown) {
    const [sent, transferables] = comlinks.serialize(thrown)
    return [isError(thrown.value) ? { ...sent, whole: encodeError(thrown.value) } : sent, transferables]
  },
  deserialize(sent) {
    if (sent.whole !== undefined) throw isError(sent.whole) ? sent.whole : decodeError(sent.whole)
    return comlinks.deserialize(sent)
  },
}

/** Has an answer throw an error of this copy of the package, whichever copy has put its handler into comlink's table. */
export function decodeThrown({ name, value }: WireMessage): void {
  const thrown = value as Thrown | undefined
  if (name === 'throw' && thrown?.whole !== undefined && !isError(thrown.whole))
    thrown.whole = decodeError(thrown.whole)
}
