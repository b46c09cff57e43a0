// A topic with default options on a real disk of 200 MB, and each way to keep or make room on it.

import { execFile, spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { describe, expect, onTestFinished, test } from 'vitest'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'

const canMount = spawnSync('unshare', ['-rm', 'mount', '-t', 'tmpfs', 'tmpfs', '/mnt']).status === 0

const REMEDIES = [
  ['a retention by size', 'size'],
  ['a retention by age', 'age'],
  ['a retention by size that is set on the full disk', 'size later'],
  ['a retention by age that is set on the full disk', 'age later'],
  ['a retention by age that is set when one segment fills the disk', 'age later of one segment'],
  ['the same after a restart on the full disk', 'age later, restart of one segment'],
  ['a trim of half the records', 'trim half'],
  ['a trim of one segment that fills the disk and that a reader has open', 'trim of one segment'],
  ['`walrus trim` of one segment that fills the disk', 'command of one segment'],
]

describe.runIf(canMount).each(['plain', 'shared', 'node'])('a topic of the kind %s accepts appends', (kind) => {
  for (const [title, remedy] of REMEDIES) {
    const isQuick = kind === 'plain' && remedy.endsWith('of one segment')
    test(`with ${title}`, { tags: isQuick ? [] : ['deep'] }, async () => {
      const script = fileURLToPath(new URL('./full-topic.js', import.meta.url))
      const command = [process.execPath, script, temporaryDirectory(), kind, remedy]
      const running = promisify(execFile)('unshare', ['-rm', ...command])
      onTestFinished(() => void running.child.kill('SIGKILL'))
      expect((await running).stdout).toBe('accepts appends\n')
    })
  }
})
