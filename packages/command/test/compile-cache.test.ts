import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import path from 'node:path'
import { describe, expect, test } from 'vitest'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { commandFile } from './support/walrus-command.js'

/** Runs the command twice, and returns whether it has cached anything below `folder`. */
function cachesIn(folder: string, env: NodeJS.ProcessEnv): boolean {
  const run = () => execFileSync(process.execPath, [commandFile, '--version'], { env, encoding: 'utf8' })
  expect(run()).toBe(run())
  return (
    fs.existsSync(folder) &&
    fs.readdirSync(folder, { recursive: true, withFileTypes: true }).some((entry) => entry.isFile())
  )
}

describe.skipIf(process.platform === 'win32')('the compile cache', () => {
  test("is in the user's cache folder", () => {
    const [HOME, XDG_CACHE_HOME] = [temporaryDirectory(), temporaryDirectory()]
    expect(cachesIn(path.join(XDG_CACHE_HOME, 'walrus-log'), { HOME, XDG_CACHE_HOME })).toBe(true)
    expect(fs.readdirSync(HOME)).toEqual([])
    expect(cachesIn(path.join(HOME, '.cache/walrus-log'), { HOME })).toBe(true)
  })

  test("covers the command's code", () => {
    const HOME = temporaryDirectory()
    cachesIn(HOME, { HOME })
    const files = fs.readdirSync(HOME, { recursive: true, encoding: 'utf8' })
    expect(files.reduce((bytes, file) => bytes + fs.statSync(path.join(HOME, file)).size, 0)).toBeGreaterThan(200_000)
  })

  test('can be turned off, and is left out without a home', () => {
    const HOME = temporaryDirectory()
    expect(cachesIn(HOME, { HOME, NODE_DISABLE_COMPILE_CACHE: '1' })).toBe(false)
    expect(cachesIn(HOME, { HOME: path.join(HOME, 'missing') })).toBe(false)
  })

  test('is left out on a full disk', () => {
    const [HOME, preload] = [temporaryDirectory(), path.join(temporaryDirectory(), 'full.cjs')]
    const source =
      "require('fs').statfsSync = () => ({ bavail: 0, frsize: 4096 }); require('module').syncBuiltinESMExports()"
    fs.writeFileSync(preload, source)
    expect(cachesIn(HOME, { HOME, NODE_OPTIONS: `--require "${preload}"` })).toBe(false)
  })

  test.runIf(process.geteuid?.() === 0)("is never in another user's home", () => {
    const HOME = temporaryDirectory()
    fs.chownSync(HOME, 60_001, 60_001)
    expect(cachesIn(HOME, { HOME })).toBe(false)
  })
})
