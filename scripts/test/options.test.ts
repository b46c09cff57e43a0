import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { root } from '../prepare.mjs'

const run = (script: string, ...args: string[]) => {
  const words = [join(root, 'scripts', script), ...args]
  const { status, stdout, stderr } = spawnSync(process.execPath, words, { encoding: 'utf8' })
  return { status, stdout, stderr }
}

const cluster = (option: string) => run('cluster.mjs', option)

it('a script lists its options, and refuses others in one line', () => {
  expect(cluster('--help')).toMatchObject({ status: 0, stdout: expect.stringContaining('--records N'), stderr: '' })
  const stderr = "Unknown option '--record-count'; --help lists the options\n"
  expect(cluster('--record-count')).toEqual({ status: 2, stdout: '', stderr })
})

it('the budgets refuse an unknown workload before they count any', () => {
  const stderr = 'No workload is named asks; choose from send, append, read, each, ask, subscription\n'
  expect(run('bench/budgets.mjs', 'send', 'asks')).toEqual({ status: 2, stdout: '', stderr })
})

it('the comparison with the releases refuses options with which it would measure nothing', () => {
  const refusal = (stderr: string) => ({ status: 2, stdout: '', stderr })
  expect(run('bench/bench-release.mjs', '--rounds', '0')).toEqual(refusal('--rounds must be at least 1\n'))
  expect(run('bench/bench-release.mjs', '--place', 'hosts')).toEqual(
    refusal("--place takes host, cluster or both, not 'hosts'\n"),
  )
})
