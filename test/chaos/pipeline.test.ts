import { execFile, spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, onTestFinished, test } from 'vitest'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { SEED } from '../../packages/core/test/support/random.js'

/** All processes end with the namespace's first one. */
const NAMESPACES = ['-rm', '--pid', '--mount-proc', '--kill-child']
const canMount = spawnSync('unshare', [...NAMESPACES, 'mount', '-t', 'tmpfs', 'tmpfs', '/mnt']).status === 0

test.runIf(canMount).each(['plain', 'shared', 'cluster'])(
  'the pipeline example stores and counts each accepted visit once, through kills, deploys, pauses and full disks: %s',
  { timeout: 900_000 },
  async (kind) => {
    const script = fileURLToPath(new URL('./pipeline-on-small-disk.js', import.meta.url))
    const words = [...NAMESPACES, process.execPath, script, temporaryDirectory(), kind, String(SEED)]
    const running = promisify(execFile)('unshare', words)
    onTestFinished(() => void running.child.kill('SIGKILL'))
    expect((await running).stdout).toMatch(/^[1-9]\d* accepted visits/)
  },
)
