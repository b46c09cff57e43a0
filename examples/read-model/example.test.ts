import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { testStore } from '../../packages/store/test/support/s3-server.js'
import { copied, outputOf } from '../support/copied.js'

const STORY =
  /host is lost.*diverges at offset \d+: [1-9]\d* rows are removed.*none missing, none doubled, none left over/s

test('a read model matches the log after the service is killed and a backup is restored', async () => {
  expect(await outputOf(import.meta.url)).toMatch(STORY)
})

test('a read model matches the log after the service is killed and another host takes over', async () => {
  const { options, env } = await testStore()
  const main = join(copied(import.meta.url), 'main.js')
  const { stdout } = await promisify(execFile)(process.execPath, [main, options.url], {
    env: { ...process.env, ...env },
  })
  expect(stdout).toMatch(STORY)
})
