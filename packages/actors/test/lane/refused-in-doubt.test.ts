import { expect, test } from 'vitest'
import {
  decodeRefusal,
  encodeRefusal,
  encodeRefusedInDoubt,
  mayBeStored,
  unsentError,
} from '#actors/log/lanes/outcome.js'
import { isLackOfRoom } from '#actors/runtime/lack-of-room.js'

const refused = (code: string): number => encodeRefusedInDoubt(encodeRefusal('write', { code }), 4242)

test.each(['ENOSPC', 'EDQUOT'])('a resent batch that meets %s may be stored, and counts as a lack of room', (code) => {
  const error = decodeRefusal(refused(code), 't/0')
  expect(error).toMatchObject({ code: 'UNKNOWN_OUTCOME', cause: { code: 'DISK_FULL' } })
  expect(error.message).toMatch(/free some space, then .* check whether it is stored/)
  expect([mayBeStored(refused(code)), isLackOfRoom(error)]).toEqual([true, true])
  expect(unsentError(refused(code), 't/0').code).toBe('DISK_FULL')
})

test('a resent batch that meets another error of the disk names the owner, and is no lack of room', () => {
  const error = decodeRefusal(refused('EIO'), 't/0')
  expect(error).toMatchObject({ code: 'UNKNOWN_OUTCOME', message: expect.stringContaining('process 4242') })
  expect(isLackOfRoom(error)).toBe(false)
})
