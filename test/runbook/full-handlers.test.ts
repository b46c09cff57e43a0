import { execFile, spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, onTestFinished, test } from 'vitest'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'

const canMount = spawnSync('unshare', ['-rm', 'mount', '-t', 'tmpfs', 'tmpfs', '/mnt']).status === 0

test.runIf(canMount).each(['plain', 'node'])(
  'no job or record fails whose handler writes or times out on a full disk: %s',
  { tags: 'deep' },
  async (kind) => {
    const script = fileURLToPath(new URL('./full-handlers.js', import.meta.url))
    const running = promisify(execFile)('unshare', ['-rm', process.execPath, script, temporaryDirectory(), kind])
    onTestFinished(() => void running.child.kill('SIGKILL'))
    expect((await running).stdout).toBe('done\n')
  },
)
