import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { BUDGETS } from '../bench/hot-path-budgets.mjs'
import { root } from '../prepare.mjs'
import { filesOf, TOOLCHAINS } from '../test-tiers.mjs'

const run = (script: string, ...args: string[]) => {
  const words = [join(root, 'scripts', script), ...args]
  const { status, stdout, stderr } = spawnSync(process.execPath, words, { encoding: 'utf8' })
  return { status, stdout, stderr }
}

const cluster = (option: string) => run('cluster.mjs', option)

it('a script lists its options with --help, and rejects an unknown option with a one-line error', () => {
  expect(cluster('--help')).toMatchObject({ status: 0, stdout: expect.stringContaining('--records N'), stderr: '' })
  const stderr = "Unknown option '--record-count'; --help lists the options\n"
  expect(cluster('--record-count')).toEqual({ status: 2, stdout: '', stderr })
})

it('a kind gets the arguments that follow it, and an unknown kind is refused with the list', () => {
  expect(run('kinds.mjs', 'faults', 'files', '--help').stdout).toContain('--kills N')
  expect(run('kinds.mjs', 'bench', 'budgets', 'asks').stderr).toContain('Unknown workload asks')
  expect(run('kinds.mjs', 'faults', 'kills')).toMatchObject({ status: 2, stderr: expect.stringContaining('torture, ') })
})

it('budgets.mjs rejects an unknown workload before it measures anything', () => {
  const stderr = `Unknown workload asks; choose from ${Object.keys(BUDGETS).join(', ')}\n`
  expect(run('bench/budgets.mjs', 'send', 'asks')).toEqual({ status: 2, stdout: '', stderr })
})

it("the deep tier's steps run every deep test once, and the nightly jobs run every part", () => {
  const stepsOf = (...words: string[]) =>
    run('test-deep.mjs', '--list', ...words)
      .stdout.trim()
      .split('\n')
  const folders = stepsOf('--only', 'tests').map((line) => line.replace(/.* /, ''))
  const filesOfSteps = folders.map(
    (folder) => run('test-slice.mjs', '--list', folder).stdout.match(/\S+\.test\.ts/g) ?? [],
  )
  expect(filesOfSteps).not.toContainEqual([])
  expect([...filesOfSteps.flat(), TOOLCHAINS].sort()).toEqual(filesOf('deep').sort())

  const nightly = readFileSync(join(root, '.github/workflows/nightly.yml'), 'utf8')
  const parts = [...nightly.matchAll(/"--only ([\w,]+)/g)].map(([, names]) => names)
  expect(stepsOf('--only', parts.join())).toHaveLength(stepsOf().length)
})

it('bench-release.mjs rejects options that would measure nothing', () => {
  const refusal = (stderr: string) => ({ status: 2, stdout: '', stderr })
  expect(run('bench/bench-release.mjs', '--pairs', '5')).toEqual(refusal('--pairs must be at least 6\n'))
  expect(run('bench/bench-release.mjs', 'host/put-16')).toEqual(
    refusal(expect.stringMatching(/^Unknown workload host\/put-16; the places have these:\n {2}host: append-1, /)),
  )
})
