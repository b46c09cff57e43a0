// Runs the deep tier of a release in a small repository, whose part `chaos` has two cheap steps.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import { dirname, join } from 'node:path'
import { describe, expect, onTestFinished, test } from 'vitest'
import { temporaryDirectory } from '../../packages/core/test/support/temporary.js'
import { root } from '../prepare.mjs'
import { gitIn } from './repository.js'

const SCRIPTS = [
  ...'test-deep deep-steps test-tiers prepare options child git npm node-version'.split(' '),
  ...'build/transpile bench/earlier-build release/clone release/releases'.split(' '),
]

/** The file `running` makes a step fail if the one before it has not ended. */
const stepThat = (ending: string): string => `
  import fs from 'node:fs'
  fs.writeFileSync('running', '', { flag: 'wx' })
  console.log('in', process.cwd(), 'with', process.env.WALRUS_EARLIER_BUILD)
  console.error('a warning')
  fs.rmSync('running')
  ${ending}`

function repository() {
  const [directory, scratch] = [temporaryDirectory(), temporaryDirectory()].map((folder) => fs.realpathSync(folder))
  const env = { PATH: process.env['PATH'], HOME: scratch, TMPDIR: scratch, WALRUS_EARLIER_BUILD: 'some checkout' }
  const git = gitIn(directory, env)
  const writeStep = (ending: string) => fs.writeFileSync(join(directory, 'scripts/chaos.mjs'), stepThat(ending))
  function commitStep(ending: string): string {
    writeStep(ending)
    git('add', '--all')
    git('commit', '--message', 'Change')
    return git('rev-parse', 'HEAD')
  }
  function start(...words: string[]) {
    const command = ['scripts/test-deep.mjs', '--only', 'chaos', '--minutes', '1', ...words]
    const child = spawn(process.execPath, command, { cwd: directory, env })
    onTestFinished(() => void child.kill())
    const output = { stdout: '', stderr: '' }
    for (const name of ['stdout', 'stderr'] as const) child[name].on('data', (text) => (output[name] += text))
    return { child, output, ended: once(child, 'close').then(([status]) => ({ status, ...output })) }
  }
  const files = [
    ...SCRIPTS.map((name) => `scripts/${name}.mjs`),
    'test/released/releases.json',
    'package.json',
    '.gitignore',
  ]
  for (const file of files) fs.cpSync(join(root, file), join(directory, file))
  fs.writeFileSync(join(directory, 'scripts/build.mjs'), '')
  git('init')
  return { directory, scratch, git, writeStep, commitStep, start }
}

const logsIn = (stdout: string): string[] => stdout.match(/(?<=log: {2}).*/g) ?? []

describe('the deep tier', { tags: 'linux' }, () => {
  test('tests the named commit in a clone, continues after a failure, and keeps only the log of the failed step', async () => {
    const { directory, scratch, git, writeStep, commitStep, start } = repository()
    const named = commitStep(`process.exit(process.argv.includes('--seconds') ? 1 : 0)`)
    commitStep('')
    writeStep('process.exit(1)')

    const { status, stdout } = await start('--release', 'HEAD~').ended
    expect(status).toBe(1)
    expect(stdout).toMatch(/\nFAILED .* node scripts\/chaos\.mjs --seconds 30 .*\n.*\npassed .* --losses 2 .*\n/)
    expect(stdout).toContain(`${named} has NOT passed`)
    const [log] = logsIn(stdout)
    expect(dirname(dirname(log))).toBe(join(directory, '.cache/deep'))
    const logged = fs.readFileSync(log, 'utf8')
    expect(logged.replace(scratch, '')).toMatch(/^in \/walrus-clone-\w+ with undefined\na warning\n$/)
    expect(stdout.split(logged)).toHaveLength(3)
    const summary = join(dirname(log), 'summary.txt')
    expect(fs.globSync(join(dirname(log), '*')).sort()).toEqual([log, summary])
    expect(stdout).toContain(fs.readFileSync(summary, 'utf8'))
    expect([fs.readdirSync(scratch), git('status', '--porcelain')]).toEqual([[], 'M scripts/chaos.mjs'])

    expect(await start('--release', 'HEAD').ended).toMatchObject({ status: 0, stderr: '' })
  })

  test('tests the checkout itself without --release, and prints all of a long output', async () => {
    const { directory, scratch, writeStep, start } = repository()
    writeStep(`console.log('x'.repeat(200_000), 'the end'); process.exit(1)`)
    const { status, stdout } = await start('--logs', scratch).ended
    expect([status, logsIn(stdout).map(dirname)]).toEqual([1, [scratch, scratch]])
    expect(stdout).toContain(`in ${directory} with some checkout\na warning\n${'x'.repeat(200_000)} the end\n`)
  })

  test('refuses a second release meanwhile; a signal ends the run, keeps the log and deletes the clone', async () => {
    const { scratch, commitStep, start } = repository()
    commitStep('setInterval(() => {}, 1000)')
    const { child, output, ended } = start('--release', 'HEAD')
    await expect.poll(() => output.stdout).toContain('a warning')
    expect(await start('--release', 'HEAD').ended).toEqual({
      status: 2,
      stdout: '',
      stderr: expect.stringContaining('Another release is being tested'),
    })

    child.kill('SIGTERM')
    const { status, stdout } = await ended
    expect([status, stdout.match(/^(STOPPED|FAILED|passed)(?=.*chaos)/gm), fs.readdirSync(scratch)]).toEqual([
      130,
      ['STOPPED'],
      [],
    ])
    expect(fs.readFileSync(logsIn(stdout)[0], 'utf8')).toContain('a warning')
  })

  test('refuses a name that is no commit before it writes anything', async () => {
    const { directory, scratch, commitStep, start } = repository()
    commitStep('')
    const stderr = "--release must name a commit, such as HEAD; got 'nowhere'\n"
    expect(await start('--release', 'nowhere').ended).toEqual({ status: 2, stdout: '', stderr })
    expect([fs.existsSync(join(directory, '.cache')), fs.readdirSync(scratch)]).toEqual([false, []])
  })
})
