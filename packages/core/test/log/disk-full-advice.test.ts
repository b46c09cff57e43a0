import { expect, test } from 'vitest'
import { withCode } from '#core/errors.js'

test('the error of a full disk says what helps where even a trim needs room', () => {
  expect(withCode(Object.assign(new Error('no space left on device'), { code: 'ENOSPC' }))).toMatchObject({
    code: 'DISK_FULL',
    message: expect.stringMatching(/btrfs.*delete another file/),
  })
})
