// Root, or another user, runs commands on the log of an application. Each needs its own process, because the owner of new files is set for a whole process.

import { execFileSync, spawnSync } from 'node:child_process'
import fs from 'node:fs'
import path from 'node:path'
import { Walrus } from '@walrus-log/actors'
import { describe, expect, test } from 'vitest'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { until } from '../../core/test/support/waiting.js'
import { commandFile, startWalrus, valuesOf, walrus, walrusProcess } from './support/walrus-command.js'

const [USER, COLLEAGUE, GROUP] = [60_001, 60_002, 60_000]
const canBeOthers = spawnSync(process.execPath, ['--check', commandFile], { uid: USER, gid: GROUP }).status === 0

const giveAway = (root: string): unknown => execFileSync('chown', ['-R', `${USER}:${GROUP}`, root])
const find = (root: string, ...conditions: string[]): string =>
  execFileSync('find', [root, ...conditions], { encoding: 'utf8' })
const foreignFilesIn = (root: string): string => find(root, '!', '-uid', `${USER}`, '-o', '!', '-gid', `${GROUP}`)

/** A folder of `USER`, with a log in `data` and its backup in `copy`. */
async function createHome(): Promise<{ home: string; dir: string }> {
  const home = temporaryDirectory()
  const dir = path.join(home, 'data')
  const log = await Walrus.open(dir, { writers: 'inline' })
  const trips = await log.topic('trips', { codec: 'utf8', segmentEntries: 1 })
  for (const value of ['first', 'second', 'third']) await trips.append(value)
  await log.close()
  await walrus(['backup', path.join(home, 'copy'), '--dir', dir])
  giveAway(home)
  return { home, dir }
}

describe.runIf(canBeOthers)('under sudo', () => {
  test('commands on a stopped log leave only files of its user', { tags: 'deep' }, async () => {
    const { home, dir } = await createHome()
    async function run(line: string, code = 0): Promise<void> {
      const result = await startWalrus([...line.split(' '), '--dir', dir], { cwd: home }).ended
      expect([line, result.code, foreignFilesIn(home)], result.stderr).toEqual([line, code, ''])
      expect(result.stderr).not.toContain('WALRUS_OTHER_OWNER')
    }
    await run('trim trips --before 1')
    await run('topic create other --namespace new')
    fs.truncateSync(path.join(dir, 'default/trips/0/00000000000000000001.log'), 70)
    await run('verify --repair skip', 1)
    fs.rmSync(path.join(dir, 'default/LOCK'))
    await run('verify')
    await run('topic create orders')
    await run('backup copy')
    await run('cluster adopt --namespace new')
  })

  test("a command that outlives a shared log's application leaves only files of its user", async () => {
    const { home, dir } = await createHome()
    const application = await Walrus.open(dir, { shared: true, writerThreadsMax: 1 })
    const trips = await application.topic('trips')
    giveAway(home)
    const { child, ended } = startWalrus(['ingest', '-', '--topic', 'trips', '--format', 'lines', '--dir', dir])
    await until(async () => {
      child.stdin!.write('beside\n'.repeat(100))
      return (await trips.stats()).records > 3
    })
    await application.close()
    // This test's application is root.
    giveAway(home)
    child.stdin!.end('alone\n')
    expect(await ended).toMatchObject({ code: 0 })
    expect(foreignFilesIn(home)).toBe('')
    expect((await valuesOf(dir, 'trips')).at(-1)).toBe('alone')
  })

  test("root ingests a file of its own into a log that the log's user cannot reach", async () => {
    const { home, dir } = await createHome()
    const secret = path.join(temporaryDirectory(), 'secret.txt')
    fs.writeFileSync(secret, 'line\n', { mode: 0o600 })
    fs.chownSync(home, 0, 0)
    fs.chmodSync(home, 0o700)
    expect(await walrusProcess(['ingest', secret, '--partitions', '1', '--dir', dir])).toMatchObject({ code: 0 })
    expect(await valuesOf(dir, 'secret')).toEqual(['line'])
    expect(foreignFilesIn(dir)).toBe('')
  })

  test('a link in the log does not give away the file that it points to', { tags: 'deep' }, async () => {
    const { dir } = await createHome()
    const outside = path.join(temporaryDirectory(), 'outside')
    for (const link of [fs.symlinkSync, fs.linkSync]) {
      fs.writeFileSync(outside, '')
      fs.rmSync(path.join(dir, 'default/LOCK'))
      link(outside, path.join(dir, 'default/LOCK'))
      await walrusProcess(['trim', 'trips', '--before', '1', '--dir', dir])
      expect(fs.statSync(outside).uid).toBe(0)
    }
  })

  test("a colleague's command leaves files that the group can write, or is refused", { tags: 'deep' }, async () => {
    const { home, dir } = await createHome()
    execFileSync('chmod', ['-R', 'g+rwX,o+rX', home])
    const words = ['-c', 'umask 022 && exec "$@"', 'sh', process.execPath, commandFile, 'topic', 'create', 'orders']
    const create = (gid: number) => spawnSync('sh', [...words, '--dir', dir], { uid: COLLEAGUE, gid, encoding: 'utf8' })
    if (process.platform === 'linux') expect(create(GROUP + 1).stderr).toContain(`sudo -u '#${USER}'`)
    expect(create(GROUP)).toMatchObject({ status: 0 })
    expect(find(dir, '!', '-perm', '-g+w', '-o', '!', '-gid', `${GROUP}`)).toBe('')
  })
})
