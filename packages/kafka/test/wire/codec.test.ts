import { expect, it } from 'vitest'
import {
  decodeRequest,
  decodeResponse,
  encodeRequest,
  encodeResponse,
  MalformedMessage,
  ZERO_UUID,
} from '#kafka/wire/index.js'
import { ELEMENTS_MAX, STRING_BYTES_MAX } from '#kafka/wire/reader.js'

const frameOf = (parts: Uint8Array[]): Buffer => Buffer.concat(parts).subarray(4)
const hex = (text: string): Buffer => Buffer.from(text.replaceAll(' ', ''), 'hex')

it('a request uses fixed-width lengths in old versions, and compact lengths in flexible versions', () => {
  const body = { groupId: 'g', generationId: 2, memberId: 'm' }
  expect(Buffer.concat(encodeRequest('Heartbeat', 3, 7, 'c', body))).toEqual(
    hex('00000017 000c 0003 00000007 0001 63  0001 67 00000002 0001 6d ffff'),
  )
  expect(Buffer.concat(encodeRequest('Heartbeat', 4, 7, 'c', body))).toEqual(
    hex('00000016 000c 0004 00000007 0001 63 00  02 67 00000002 02 6d 00 00'),
  )
})

it('the response header of ApiVersions has no tagged fields', () => {
  expect(frameOf(encodeResponse('ApiVersions', 3, 7, {}))).toEqual(hex('00000007  0000 01 00000000 00'))
  expect(frameOf(encodeResponse('Heartbeat', 4, 7, {}))).toEqual(hex('00000007 00  00000000 0000 00'))
})

it('a tagged field is sent only if it differs from its default', () => {
  const tail = (nodeEndpoints: { nodeId: number }[]) =>
    frameOf(encodeResponse('Produce', 10, 0, { nodeEndpoints })).subarray(10)
  expect(tail([])).toEqual(hex('00'))
  expect(tail([{ nodeId: 5 }])).toEqual(hex('01 00 0c  02 00000005 01 00000000 00 00'))
})

it('unknown tagged fields are skipped, and missing fields get their defaults', () => {
  const { body } = decodeRequest(
    'Metadata',
    9,
    hex('0003 0009 00000001 ffff 01 09 02 abcd  02 02 61 01 05 01 ff 01 00 00 00'),
  )
  expect(body.topics).toEqual([{ name: 'a', topicId: ZERO_UUID }])
  expect(decodeRequest('Metadata', 1, hex('0003 0001 00000001 ffff ffffffff')).body).toMatchObject({
    topics: null,
    allowAutoTopicCreation: true,
  })
})

it('fields of type records are zero-copy in both directions, but fields of type bytes are copied', () => {
  const records = Buffer.alloc(10_000)
  const parts = encodeRequest('Produce', 9, 0, '', {
    topicData: [{ partitionData: [{ records: [Buffer.of(1), records] }] }],
  })
  expect(parts.includes(records)).toBe(true)
  const frame = frameOf(parts)
  const view = decodeRequest('Produce', 9, frame).body.topicData[0].partitionData[0].records!
  const other = frameOf(encodeRequest('SaslAuthenticate', 2, 0, '', { authBytes: Buffer.of(1) }))
  const copy = decodeRequest('SaslAuthenticate', 2, other).body.authBytes
  frame.fill(9)
  other.fill(9)
  expect([view.length, view[0], copy[0]]).toEqual([10_001, 9, 1])
})

it.each([0, -1, -2, 2 ** 31, -(2 ** 32) - 1, Number.MAX_SAFE_INTEGER, -(2 ** 63), 2 ** 63])(
  'the int64 %d survives a round trip',
  (producerId) => {
    expect(
      decodeResponse('InitProducerId', 0, frameOf(encodeResponse('InitProducerId', 0, 0, { producerId }))).body
        .producerId,
    ).toBe(producerId)
  },
)

it('an overlong string is truncated at a character boundary', () => {
  const frame = frameOf(encodeResponse('SaslAuthenticate', 0, 0, { errorMessage: 'é'.repeat(STRING_BYTES_MAX) }))
  expect(decodeResponse('SaslAuthenticate', 0, frame).body.errorMessage).toBe('é'.repeat((STRING_BYTES_MAX - 1) / 2))
})

it('the element limit applies to all arrays in a request combined', () => {
  const topic = { partitionIndexes: new Array(ELEMENTS_MAX / 2 - 1).fill(0) }
  const decode = (topics: object[]) =>
    decodeRequest('OffsetFetch', 7, frameOf(encodeRequest('OffsetFetch', 7, 0, '', { topics })))
  expect(decode([topic, topic]).body.topics).toHaveLength(2)
  expect(() => decode([topic, topic, {}])).toThrow(/200000 elements/)
})

it.each([
  ['a null in a non-nullable field', '00 00000000 01 00 00', /groupId is null/],
  ['an overlong varint', 'ffffffffff01', /varint/],
  ['a string above the limit', '818002', /32767 bytes/],
  ['a tagged field that is longer than the request', '01 00000000 01 00 01 00 7f', /ends inside/],
])('a request with %s is rejected as malformed', (_name, body, message) => {
  const decode = () => decodeRequest('Heartbeat', 4, hex(`000c 0004 00000000 ffff 00 ${body}`))
  expect(decode).toThrow(MalformedMessage)
  expect(decode).toThrow(message)
})
