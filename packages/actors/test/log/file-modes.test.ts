// Who may use the files that a log and its backups create.

import { spawnSync } from 'node:child_process'
import fs from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, onTestFinished, test } from 'vitest'
import { openLog, temporaryDirectory } from './fixture.js'

const modeOf = (file: string): number => fs.statSync(file).mode & 0o777

function useUmask(mask: number): void {
  const before = process.umask(mask)
  onTestFinished(() => void process.umask(before))
}

const ENTRY = new URL('../../../../dist/index.js', import.meta.url)
const STRANGER = { uid: 60_001, gid: 60_001 }
const canBeOthers = spawnSync(process.execPath, ['--check', fileURLToPath(ENTRY)], STRANGER).status === 0

describe.skipIf(process.platform === 'win32')('modes', () => {
  test.runIf(canBeOthers)('a reader outside the group is refused at once, and told why', async () => {
    const directory = temporaryDirectory()
    fs.chmodSync(directory, 0o755)
    await openLog(directory)
    const program = `await (await import('${ENTRY}')).Walrus.open(process.argv[1], { readOnly: true })`
    const { stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', program, directory], STRANGER)
    expect(String(stderr)).toContain("run as the log's user, or as a member of its group")
  })

  test.each([false, true])(
    'others get no access, and the group gets what the umask leaves (shared: %s)',
    async (shared) => {
      useUmask(0o002)
      const root = temporaryDirectory()
      const walrus = await openLog(path.join(root, 'logs/shop'), { shared })
      await (await walrus.topic('cards', { codec: 'json' })).append('private')
      await walrus.backup(path.join(root, 'copy'))
      const modes = (fs.readdirSync(root, { recursive: true }) as string[]).flatMap((name) => {
        const stats = fs.statSync(path.join(root, name), { throwIfNoEntry: false })
        return stats === undefined
          ? []
          : [{ name, mode: stats.mode & 0o777, wanted: stats.isDirectory() ? 0o770 : 0o660 }]
      })
      expect(modes.length).toBeGreaterThan(10)
      expect(modes.filter(({ mode, wanted }) => mode !== wanted)).toEqual([])
    },
  )

  test.each(['', 'default', 'default/cards'])(
    'a backup is closed once the folder "%s" of its log is',
    async (folder) => {
      useUmask(0o022)
      const [directory, backup] = [path.join(temporaryDirectory(), 'log'), temporaryDirectory()]
      const walrus = await openLog(directory)
      await walrus.topic('cards')
      fs.mkdirSync(path.join(backup, 'default'), 0o755)
      await walrus.backup(backup)
      expect(modeOf(path.join(backup, 'default'))).toBe(0o750)
      fs.chmodSync(path.join(directory, folder), 0o700)
      await walrus.backup(backup)
      expect(modeOf(path.join(backup, 'default'))).toBe(0o700)
    },
  )
})
