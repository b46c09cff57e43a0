import fs from 'node:fs'
import path from 'node:path'
import { lockDirectory } from '@walrus-log/core'
import { expect, onTestFinished, test } from 'vitest'
import { scratchDirectory } from '#store/opening/scratch.js'
import { temporaryDirectory } from '../../../core/test/support/temporary.js'

test('a scratch directory is private, and cleanup removes only that directory and any left by dead processes', async () => {
  const parent = temporaryDirectory()
  const [live, dead, starting, other] = [
    'walrus-scratch-live',
    'walrus-scratch-dead',
    'walrus-scratch-starting',
    'other',
  ].map((name) => path.join(parent, name))
  for (const folder of [live, dead, starting, other]) fs.mkdirSync(path.join(folder, 'data'), { recursive: true })
  // Lock it directly, because creating a second scratch directory would start another background sweep.
  const lock = lockDirectory(live)
  onTestFinished(() => lock.release())
  for (const folder of [live, dead, other]) fs.utimesSync(folder, 1, 1)
  const soon = new Date(Date.now() + 3_600_000)
  fs.utimesSync(starting, soon, soon)

  const scratch = await scratchDirectory(parent)
  const folder = path.dirname(scratch.root)
  if (process.platform !== 'win32') expect(fs.statSync(folder).mode & 0o777).toBe(0o700)
  expect(() => lockDirectory(folder)).toThrow('LOCKED')
  await scratch.remove()
  expect(fs.readdirSync(parent).sort()).toEqual(['other', 'walrus-scratch-live', 'walrus-scratch-starting'])
})

test('the error for an unusable parent directory says how to fix the problem', async () => {
  await expect(scratchDirectory(path.join(temporaryDirectory(), 'missing'))).rejects.toThrow(/ENOENT.*set TMPDIR/)
})
