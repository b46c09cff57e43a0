import { execFile } from 'node:child_process'
import { existsSync, mkdirSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { root } from '../../scripts/prepare.mjs'
import { python } from '../../scripts/tools/kafka-clients.mjs'
import { copied } from '../support/copied.js'

const node = (args: string[], cwd: string, env?: Record<string, string>) =>
  promisify(execFile)(process.execPath, args, { cwd, env: { ...process.env, ...env } })

test("a Python producer's payments reach their customers", async () => {
  const { stdout } = await node(['main.js'], copied(import.meta.url), python([]).env)
  expect(stdout).toBe('ada has paid 2500 cents in 50 payments\ngrace has paid 2550 cents in 50 payments\n')
})

test('the KafkaJS suite passes without a broker', async () => {
  const copy = copied(import.meta.url)
  // Use the repository's KafkaJS if the example's own packages are not installed.
  mkdirSync(join(copy, 'node_modules'), { recursive: true })
  if (!existsSync(join(copy, 'node_modules/kafkajs')))
    symlinkSync(join(root, 'node_modules/kafkajs'), join(copy, 'node_modules/kafkajs'), 'junction')
  const { stdout } = await node(['--test', '--test-reporter=tap', 'receipts.test.js'], copy)
  expect(stdout).toContain('# pass 2\n# fail 0\n')
})
