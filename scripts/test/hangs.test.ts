import { spawnSync } from 'node:child_process'
import { expect, test } from 'vitest'
import { commandFile, root } from '../prepare.mjs'
import { testLimitMs, USUAL_LIMIT_MS } from '../test-limits.mjs'

test('a test that hangs prints its waits and the output of its processes, and a blocked one is killed with its seed', () => {
  const { status, stderr } = spawnSync(
    process.execPath,
    [commandFile('vitest'), 'run', '--config', 'scripts/test/hanging/vitest.config.mjs'],
    { cwd: root, encoding: 'utf8', env: { ...process.env, WALRUS_SEED_LIMIT_MS: '100' }, timeout: USUAL_LIMIT_MS },
  )
  expect(stderr).toContain('Timed out: scripts/test/hanging/fixture.ts > waits')
  expect(stderr).toMatch(/waiting until a leader is elected\n(.* at .*\n)*.* at .*hanging\/fixture\.ts:14:/)
  expect(stderr).toMatch(/process \d+ \(running\): .*\n +no leader\n/)
  expect(stderr).toMatch(
    /stuck .*fixture\.ts > blocks, seed 7 \(npm run faults torture -- --only hanging --seeds 1 --from 7\)/,
  )
  expect(status).toBe(1)
})

test('the limit grows with the work, and stays within the range of a timer', () => {
  expect(testLimitMs({})).toBe(USUAL_LIMIT_MS)
  for (const name of ['WALRUS_EXHAUSTIVE', 'WALRUS_TORTURE_SEEDS', 'WALRUS_KILLS'])
    expect(testLimitMs({ [name]: '1' })).toBeGreaterThan(USUAL_LIMIT_MS)
  expect(testLimitMs({ WALRUS_TORTURE_SEEDS: '1000000' }) + USUAL_LIMIT_MS).toBeLessThan(2 ** 31)
})
