import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { describe, expect, onTestFinished, test } from 'vitest'
import { temporaryDirectory, workerUrl } from './fixture.js'

/** Whether tests can mount a small file system. */
const canMount =
  process.platform === 'linux' && spawnSync('unshare', ['-rm', 'mount', '-t', 'tmpfs', 'tmpfs', '/mnt']).status === 0

/** Runs the `places` worker script. It must exit by itself, with nothing on stderr except the suppressed failure warnings. */
async function outcomeIn(what: 'full' | 'read-only' | 'gone'): Promise<Record<string, unknown>> {
  const script = fileURLToPath(workerUrl('places'))
  const argument = JSON.stringify({ place: temporaryDirectory(), what })
  const command = what === 'gone' ? [process.execPath] : ['unshare', '-rm', process.execPath]
  const child = spawn(command[0], [...command.slice(1), '--disable-warning=WALRUS_FAILURE', script, argument], {
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  onTestFinished(() => void child.kill('SIGKILL'))
  let [stdout, stderr] = ['', '']
  child.stdout.on('data', (data) => {
    stdout += data
  })
  child.stderr.on('data', (data) => {
    stderr += data
  })
  const [code] = await once(child, 'close')
  expect([code, stderr]).toEqual([0, ''])
  return JSON.parse(stdout)
}

describe('a log on a file system', () => {
  test.runIf(canMount)(
    'that is full refuses records that do not fit, keeps the others, and continues once space is free',
    async () => {
      const { acknowledged, codes, keptAfter, ...integrity } = await outcomeIn('full')
      expect(acknowledged).toBeGreaterThan(20)
      expect(keptAfter).toBeGreaterThan(30)
      expect(codes).toEqual(['DISK_FULL'])
      expect(integrity).toEqual({ wasWhole: true, isWholeAfter: true, isWholeAgain: true })
    },
  )

  test.runIf(canMount)('that is read-only cannot be opened for writing, and stays unchanged', async () => {
    const { code, isWholeAgain } = await outcomeIn('read-only')
    expect(code).toBe('INVALID_ARGUMENT')
    expect(isWholeAgain).toBe(true)
  })

  test('that disappears acknowledges no further records, and can still be closed', async () => {
    const { keptAfter, codes, readCode, topicsAfter } = await outcomeIn('gone')
    expect([keptAfter, codes, readCode, topicsAfter]).toEqual([0, ['UNKNOWN_OUTCOME', 'SEGMENT_POISONED'], 'ENOENT', 0])
  })
})
