// Reads the subscriptions and assignments that consumers exchange through the classic protocol, where they are opaque
// bytes. Every version of both begins in the same way:
//
//   subscription   int16 version, int32 count, count * (string topic), ...
//   assignment     int16 version, int32 count, count * (string topic, int32 count, count * int32 partition), ...

export const CONSUMER_PROTOCOL_TYPE = 'consumer'

const VERSION_BYTES = 2

/** Maps each topic to its partitions. Empty if the members use a custom format, which the protocol allows. */
function readTopics(bytes: Uint8Array, hasPartitions: boolean): Map<string, number[]> {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  const topics = new Map<string, number[]>()
  let position = VERSION_BYTES
  const take = (count: number): number => {
    position += count
    if (position > buffer.length) throw new RangeError('the bytes end too early')
    return position - count
  }
  try {
    for (let left = buffer.readInt32BE(take(4)); left > 0; left--) {
      const name = buffer.toString('utf8', take(buffer.readUInt16BE(take(2))), position)
      const partitions: number[] = []
      for (let n = hasPartitions ? buffer.readInt32BE(take(4)) : 0; n > 0; n--) {
        partitions.push(buffer.readInt32BE(take(4)))
      }
      topics.set(name, partitions)
    }
  } catch {
    topics.clear()
  }
  return topics
}

export const subscribedTopics = (protocolType: string, protocols: readonly { metadata: Uint8Array }[]): Set<string> =>
  new Set(
    protocolType === CONSUMER_PROTOCOL_TYPE
      ? protocols.flatMap(({ metadata }) => [...readTopics(metadata, false).keys()])
      : [],
  )

export const assignedPartitions = (assignment: Uint8Array): Map<string, number[]> => readTopics(assignment, true)

/** Encodes a version 0 assignment without user data, so that tools can display members of other protocols. */
export function encodeAssignment(topics: readonly { topic: string; partitions: readonly number[] }[]): Buffer {
  const int = (bytes: number, value: number): Buffer => {
    const buffer = Buffer.alloc(bytes)
    buffer.writeIntBE(value, 0, bytes)
    return buffer
  }
  return Buffer.concat([
    int(VERSION_BYTES, 0),
    int(4, topics.length),
    ...topics.flatMap(({ topic, partitions }) => [
      int(2, Buffer.byteLength(topic)),
      Buffer.from(topic),
      int(4, partitions.length),
      ...partitions.map((partition) => int(4, partition)),
    ]),
    int(4, -1),
  ])
}
