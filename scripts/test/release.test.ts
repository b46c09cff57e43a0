// Runs the release script in a small repository: copies of the scripts and of the files that it edits, with a stand-in for the slow
// program that writes the data. The versions are made up, so that these tests outlast a real release.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import { dirname, join } from 'node:path'
import { describe, expect, onTestFinished, test } from 'vitest'
import { temporaryDirectory } from '../../packages/core/test/support/temporary.js'
import { readJson, root } from '../prepare.mjs'
import { isAtLeast, LIST_FILE } from '../release/releases.mjs'
import { gitIn } from './repository.js'

const GUIDE = 'docs/operating/upgrading.md'
const MANIFESTS = ['.', 'bench', 'examples', 'test', 'packages/core'].map((folder) => `${folder}/package.json`)
const PAGES = ['README.md', 'docs/operating/deploy.md', GUIDE]
const SCRIPTS =
  'release prepare options child git npm node-version build/transpile tools/s3-server bench/earlier-build'.split(' ')
const COPIED = [
  ...[...MANIFESTS, ...PAGES, 'scripts/release', 'packages/cluster/test/support/ports.js'],
  ...SCRIPTS.map((name) => `scripts/${name}.mjs`),
]
const PREVIOUS = { version: '90.8.0', folder: '90.8.0', commit: 'a'.repeat(40) }
const DATA = 'test/released/90.9.0'

const WRITER = `
  import fs from 'node:fs'
  const { WALRUS_RELEASE_FOLDER: folder, WRITER: how } = process.env
  const names = ${JSON.stringify([...fs.readdirSync(join(root, 'test/released/0.9.0')), 'rare-files.tar.gz'])}
  for (const name of names.slice(how === 'forgets' ? 1 : 0)) fs.writeFileSync(folder + '/' + name, String(Math.random()))
  if (how === 'fails') process.exit(1)
  if (how === 'hangs') setInterval(() => console.log('writing'), 10)`

function repository() {
  const [directory, scratch] = [temporaryDirectory(), temporaryDirectory()]
  const env = { PATH: process.env['PATH'], HOME: scratch, TMPDIR: scratch, WALRUS_SEAWEEDFS: process.execPath }
  const read = (file: string): string => fs.readFileSync(join(directory, file), 'utf8')
  function write(file: string, text: string): void {
    fs.mkdirSync(dirname(join(directory, file)), { recursive: true })
    fs.writeFileSync(join(directory, file), text)
  }
  const git = gitIn(directory, env)
  function commit(): string {
    git('add', '--all')
    git('commit', '--message', 'Change')
    return git('rev-parse', 'HEAD')
  }
  function start(words: string[], variables: NodeJS.ProcessEnv = {}) {
    const child = spawn(process.execPath, words, { cwd: directory, env: { ...env, ...variables } })
    onTestFinished(() => void child.kill())
    const output = { stdout: '', stderr: '' }
    for (const name of ['stdout', 'stderr'] as const) child[name].on('data', (text) => (output[name] += text))
    return { child, ended: once(child, 'close').then(([status]) => ({ status, ...output })) }
  }
  const release = (words = '', variables?: NodeJS.ProcessEnv) =>
    start(['scripts/release.mjs', ...words.split(' ').filter(Boolean)], variables).ended
  const changes = (): string => git('status', '--porcelain', '--untracked-files=all') + git('diff')
  async function expectNoChange(words: string, status: number, message: string, variables?: NodeJS.ProcessEnv) {
    const before = changes()
    const result = await release(words, variables)
    expect(result.stdout + result.stderr, words).toContain(message)
    expect([result.status, changes(), fs.readdirSync(scratch)], words).toEqual([status, before, []])
  }

  for (const file of COPIED) fs.cpSync(join(root, file), join(directory, file), { recursive: true })
  const { version } = readJson(join(root, 'package.json'))
  for (const file of MANIFESTS) write(file, read(file).replace(`"version": "${version}"`, '"version": "90.9.0"'))
  write('CHANGELOG.md', '# Changelog\n\n## 90.9.0 (unreleased)\n\n- News.\n\n## 90.8.0\n\n- Old news.\n')
  write(LIST_FILE, JSON.stringify([PREVIOUS]))
  write('scripts/test.mjs', WRITER)
  git('init')
  return { directory, scratch, first: commit(), read, write, git, commit, start, release, changes, expectNoChange }
}

test('versions are ordered by their numbers', () => {
  const versions = ['0.9.0', '0.9.1', '0.10.0', '1.0.0']
  for (const [at, version] of versions.entries())
    expect(versions.filter((other) => isAtLeast(version, other))).toEqual(versions.slice(0, at + 1))
})

describe('npm run release', { tags: 'linux' }, () => {
  test('finishes a version, and then registers it and begins the next; neither does harm when repeated', async () => {
    const { read, write, commit, release, expectNoChange } = repository()
    expect(await release()).toMatchObject({ status: 0, stdout: expect.stringContaining('git diff aaaaaaaa -- api/') })
    expect(read('CHANGELOG.md')).toContain('\n## 90.9.0\n\n- News.\n')
    const finished = { version: '90.9.0', folder: '90.9.0' }
    expect(JSON.parse(read(LIST_FILE))).toEqual([PREVIOUS, finished])
    commit()
    await expectNoChange('', 0, 'Nothing was changed')

    const data = read(`${DATA}/data.tar.gz`)
    write(`${DATA}/obsolete`, '')
    expect(await release('--store-again')).toMatchObject({ status: 0 })
    expect(read(`${DATA}/data.tar.gz`)).not.toBe(data)
    expect(() => read(`${DATA}/obsolete`)).toThrow('ENOENT')
    const released = commit()
    write('later', '')
    commit()

    expect(await release(`--begin 90.10.0 --released ${released.slice(0, 7)}`)).toMatchObject({ status: 0 })
    expect(JSON.parse(read(LIST_FILE))).toEqual([PREVIOUS, { ...finished, commit: released }])
    for (const file of MANIFESTS) expect(JSON.parse(read(file)).version, file).toBe('90.10.0')
    for (const page of PAGES) expect(read(page), page).toMatch(/walrus-log-90\.10\.0\.tgz|lead to 90\.10\.0\.\n/)
    expect(read(GUIDE)).toContain(`| --- | --- |\n| 90.9.0 | \`${released.slice(0, 8)}\` |\n`)
    expect(read(GUIDE).match(/^## From .*/m)?.[0]).toBe('## From 90.9.0')
    expect(read('CHANGELOG.md')).toContain('# Changelog\n\n## 90.10.0 (unreleased)\n\n## 90.9.0\n')
    await expectNoChange('--begin 90.10.0', 0, 'has begun already')
    await expectNoChange('--begin 90.10.0 --released HEAD', 2, `90.9.0 is registered as ${released.slice(0, 8)}`)
    await expectNoChange('--store-again', 2, 'says nothing about 90.10.0')

    // This is what a kill before the last rename leaves.
    const begun = [GUIDE, 'CHANGELOG.md', 'package.json'].map(read)
    write('package.json', read('package.json').replace('90.10.0', '90.9.0'))
    await expectNoChange('--store-again', 2, 'its data must not change')
    expect(await release('--begin 90.10.0')).toMatchObject({ status: 0 })
    expect([GUIDE, 'CHANGELOG.md', 'package.json'].map(read)).toEqual(begun)
  })

  test('refuses bad input and a wrong state, and says what to do', async () => {
    const { first, read, write, git, commit, release, expectNoChange } = repository()
    const refuses = (words: string, message: string) => expectNoChange(words, 2, message)
    await refuses('--released HEAD', 'needs --begin')
    await refuses('--begin 91.0.0 --store-again', 'exclude each other')
    await refuses('--begin v91', 'a version such as')
    await refuses('--begin 90.8.1', 'a version after 90.9.0')
    await refuses('--begin 91.0.0', "run 'npm run release' first")
    await expectNoChange('', 2, 'SeaweedFS is missing', { WALRUS_SEAWEEDFS: 'missing' })
    await release()
    await refuses('--begin 91.0.0', "commit what 'npm run release' has written")
    const released = commit()
    await refuses('--begin 91.0.0 --released nowhere', 'is no commit')
    await refuses(`--begin 91.0.0 --released ${first}`, 'is not finished in')
    await refuses(`--begin 91.0.0 --released ${git('commit-tree', '-m', 'Apart', 'HEAD^{tree}')}`, 'not in the history')
    write('README.md', 'Reworded')
    await refuses('--begin 91.0.0', 'uncommitted changes')
    await refuses('--begin 91.0.0 --released HEAD', 'README.md lacks a command that installs')
    write(`${DATA}/face.json`, '[]')
    await refuses('--begin 91.0.0 --released HEAD', `${DATA} has changed`)
    write('package.json', read('package.json').replace('90.9.0', '90.9.1'))
    commit()
    git('checkout', released, '--', '.')
    await refuses('--begin 91.0.0', 'has the version 90.9.1, not 90.9.0')
  })

  test('changes nothing if it fails or is interrupted', async () => {
    const { directory, scratch, commit, start, release, changes, expectNoChange } = repository()
    await expectNoChange('', 1, 'test/release-data failed', { WRITER: 'fails' })
    await expectNoChange('', 1, 'did not write content.json', { WRITER: 'forgets' })
    const obstacle = join(directory, `${LIST_FILE}.new`)
    fs.mkdirSync(obstacle)
    await expectNoChange('', 1, 'Nothing was changed')
    expect(fs.existsSync(join(directory, DATA))).toBe(false)
    fs.rmdirSync(obstacle)

    await release()
    commit()
    const { child, ended } = start(['scripts/release.mjs', '--store-again'], { WRITER: 'hangs' })
    await once(child.stdout, 'data')
    child.kill('SIGINT')
    expect(await ended).toMatchObject({ status: 130, stderr: 'Interrupted; nothing was changed\n' })
    expect([changes(), fs.readdirSync(scratch)]).toEqual(['', []])
  })
})

test('an earlier commit is built once, and only a whole build enters the cache', { tags: 'linux' }, async () => {
  const { scratch, write, commit, start } = repository()
  const cache = join(scratch, '.cache/walrus-log/builds')
  const program = `import('./scripts/bench/earlier-build.mjs').then((m) => process.stdout.write(m.buildEarlier('HEAD')))`
  const build = (variables?: NodeJS.ProcessEnv) => start(['-e', program], variables).ended
  write('scripts/build.mjs', `process.exit(Number(process.env.STATUS ?? 0))`)
  const name = `${commit()}-${process.platform}-${process.arch}`
  expect(await build({ STATUS: '1' })).toMatchObject({ status: 1 })
  expect(fs.readdirSync(cache)).toEqual([])

  for (const [left, days] of Object.entries({ 'partial-killed': 2, unused: 31, recent: 2 })) {
    fs.mkdirSync(join(cache, left))
    fs.utimesSync(join(cache, left), 0, Date.now() / 1000 - days * 86_400)
  }
  const built = { status: 0, stdout: join(cache, name) }
  expect(await Promise.all([build(), build()])).toMatchObject([built, built])
  expect(fs.readdirSync(cache).sort()).toEqual([name, 'recent'])
  expect(fs.statSync(built.stdout).mode & 0o777).toBe(0o755)
  expect(await build({ STATUS: '1' })).toEqual({ ...built, stderr: '' })

  const temporary = await build({ XDG_CACHE_HOME: join(built.stdout, 'package.json') })
  expect(temporary).toMatchObject({ status: 0, stdout: expect.stringContaining('walrus-earlier-') })
  expect(fs.readdirSync(scratch)).toEqual(['.cache'])
})
