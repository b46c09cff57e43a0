import { expect, test } from 'vitest'
import { decodeRefusal, encodeTimeout } from '#actors/log/lanes/outcome.js'
import { isLackOfRoom } from '#actors/runtime/lack-of-room.js'

test.each([
  [[], 'all nodes answer'],
  [[3], 'node 3 does not answer'],
  [[1, 2, 3], 'nodes 1, 2 and 3 do not answer'],
  [[1, 2, 3, 4, 255], 'nodes 1, 2, 3, 4 and 255 do not answer'],
  [[251, 252, 253, 254, 255, 250], 'nodes 251, 252, 253, 254, 255 and others do not answer'],
  [[7, 256], 'nodes 7 and 256 do not answer'],
  [[999_998, 999_999, 1_000_000], 'nodes 999998, 999999 and others do not answer'],
])('a batch that times out with missing nodes %j gets an error that says "%s"', (missing, words) => {
  const message = expect.stringContaining(words)
  expect(decodeRefusal(encodeTimeout('untaken', missing), 't/0')).toMatchObject({ code: 'NO_QUORUM', message })
  expect(decodeRefusal(encodeTimeout('unanswered', missing), 't/0')).toMatchObject({ code: 'UNKNOWN_OUTCOME', message })
})

test.each(['untaken', 'unanswered'] as const)('a batch that is %s beside a full disk has that as its cause', (kind) => {
  const [full, other] = [true, false].map((isFull) => decodeRefusal(encodeTimeout(kind, [3], false, isFull), 't/0'))
  expect([full.code, isLackOfRoom(full), isLackOfRoom(other)]).toEqual([other.code, true, false])
  expect(full.message).toContain("node 3 does not answer; a node's disk is full")
})
