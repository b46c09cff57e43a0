// What a sender relays to a shard in one request. It is not msgpack, so that a node can check a token's methods without decoding arguments.
//
//   batch    sender f64, count u32, that many f64 to skip (only 0.9.0 sends any), messages
//   message  call f64, predecessor f64 or -1, three lengths u32, key, value, headers

export interface RelayedMessage {
  readonly call: number
  /** The call that must be accepted before this one. */
  readonly after: number | undefined
  readonly key: Uint8Array
  /** As in the inbox. */
  readonly value: Uint8Array
  /** The other headers that it would have in the inbox, in msgpack. */
  readonly headers: Uint8Array | undefined
}

export interface RelayedBatch {
  readonly sender: number
  readonly messages: readonly RelayedMessage[]
}

const BATCH_HEAD_BYTES = 8 + 4
export const MESSAGE_HEAD_BYTES = 2 * 8 + 3 * 4

export function encodeRelayedBatch({ sender, messages }: RelayedBatch): Uint8Array {
  let length = BATCH_HEAD_BYTES
  for (const { key, value, headers } of messages)
    length += MESSAGE_HEAD_BYTES + key.length + value.length + (headers?.length ?? 0)
  const bytes = Buffer.allocUnsafeSlow(length)
  let at = bytes.writeUInt32LE(0, bytes.writeDoubleLE(sender, 0))
  for (const { call, after = -1, key, value, headers } of messages) {
    at = bytes.writeDoubleLE(after, bytes.writeDoubleLE(call, at))
    at = bytes.writeUInt32LE(value.length, bytes.writeUInt32LE(key.length, at))
    at = bytes.writeUInt32LE(headers?.length ?? 0, at)
    bytes.set(key, at)
    at += key.length
    bytes.set(value, at)
    at += value.length
    if (headers !== undefined) bytes.set(headers, at)
    at += headers?.length ?? 0
  }
  return bytes
}

/** The result has views of `given`. Returns undefined if the batch is malformed. */
export function decodeRelayedBatch(given: Uint8Array): RelayedBatch | undefined {
  const { buffer, byteOffset, length } = given
  const view = new DataView(buffer, byteOffset, length)
  if (length < BATCH_HEAD_BYTES) return undefined
  const messagesAt = BATCH_HEAD_BYTES + 8 * view.getUint32(8, true)
  if (messagesAt > length) return undefined
  const messages: RelayedMessage[] = []
  let at = messagesAt
  while (at < length) {
    const keyAt = at + MESSAGE_HEAD_BYTES
    if (keyAt > length) return undefined
    const call = view.getFloat64(at, true)
    const after = view.getFloat64(at + 8, true)
    const valueAt = keyAt + view.getUint32(at + 16, true)
    const headersAt = valueAt + view.getUint32(at + 20, true)
    at = headersAt + view.getUint32(at + 24, true)
    if (at > length || !Number.isSafeInteger(call)) return undefined
    messages.push({
      call,
      after: after < 0 ? undefined : after,
      key: new Uint8Array(buffer, byteOffset + keyAt, valueAt - keyAt),
      value: new Uint8Array(buffer, byteOffset + valueAt, headersAt - valueAt),
      headers: at === headersAt ? undefined : new Uint8Array(buffer, byteOffset + headersAt, at - headersAt),
    })
  }
  return { sender: view.getFloat64(0, true), messages }
}
