import { execFile, spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, onTestFinished, test } from 'vitest'
import { temporaryDirectory } from '../support/temporary.js'

const canMount = spawnSync('unshare', ['-rm', 'mount', '-t', 'tmpfs', 'tmpfs', '/mnt']).status === 0

test.runIf(canMount)('on a full disk, a queue seals its segments, so that its trims can remove them', async () => {
  const script = fileURLToPath(new URL('./full-queue-seals.js', import.meta.url))
  const running = promisify(execFile)('unshare', ['-rm', process.execPath, script, temporaryDirectory()])
  onTestFinished(() => void running.child.kill('SIGKILL'))
  expect((await running).stdout).toBe('sealed\n')
})
