import { execFile } from 'node:child_process'
import fs from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { NodeFileSystem } from '@walrus-log/core'
import { expect, it, onTestFinished, vi } from 'vitest'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'

const here = (name: string): string => fileURLToPath(new URL(name, import.meta.url))

it.runIf(process.platform === 'linux').each([
  ['compression, compaction, deletion and LOCKED work', 'program.mjs'],
  ['a shared log with a queue and entities survives a takeover', 'shared-program.mjs'],
  ['locks exclude earlier releases, and survive the deletion of their files', 'locks.mjs'],
])("%s under an imitation of Windows' rules", async (_, program) => {
  const env = {
    ...process.env,
    WALRUS_PRELOAD_THREADS: '1',
    WINDOWS_RULES_STATE: temporaryDirectory(),
    NODE_OPTIONS: `--require ${JSON.stringify(here('windows-rules.cjs'))}`,
  }
  await promisify(execFile)(process.execPath, [here(program), temporaryDirectory()], { env })
})

it('a rename is retried while its target is in use', () => {
  const directory = temporaryDirectory()
  const [from, to] = [path.join(directory, 'from'), path.join(directory, 'to')]
  fs.writeFileSync(from, 'new')
  const refuse = (): never => {
    throw Object.assign(new Error('in use'), { code: 'EPERM' })
  }
  const rename = vi.spyOn(fs, 'renameSync').mockImplementationOnce(refuse).mockImplementationOnce(refuse)
  onTestFinished(() => rename.mockRestore())
  new NodeFileSystem().rename(from, to)
  expect(fs.readFileSync(to, 'utf8')).toBe('new')
})
