// Tests that hang on purpose, for ../hangs.test.ts.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { beforeAll, test } from 'vitest'
import { runSeeds } from '../../../packages/core/test/simulation/run-seeds.js'
import { waiting } from '../../../packages/core/test/support/waiting.js'

beforeAll(async () => {
  const child = spawn(process.execPath, ['-e', 'console.error("no", "leader"); process.stdin.resume()'])
  await once(child.stderr, 'data')
})

test('waits', { timeout: 50 }, () => waiting('a leader is elected', new Promise(() => {})))

test('blocks', () =>
  runSeeds({ from: 7, seeds: 1, only: 'hanging' }, () => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)
  }))
