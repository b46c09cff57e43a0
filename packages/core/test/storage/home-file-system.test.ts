import fs from 'node:fs'
import path from 'node:path'
import { afterEach, expect, it, vi } from 'vitest'
import { HomeFileSystem, homeAt, isReplaced } from '#core/storage/home-file-system.js'
import { NodeFileSystem } from '#core/storage/node-file-system.js'
import { temporaryDirectory } from '../support/temporary.js'

afterEach(() => {
  vi.restoreAllMocks()
})

it.runIf(process.platform !== 'win32')('the first sync after a copy has replaced the directory fails', () => {
  const directory = path.join(temporaryDirectory(), 'log')
  fs.mkdirSync(directory)
  const system = new HomeFileSystem(new NodeFileSystem())
  system.home = homeAt(directory)
  const file = system.open(path.join(directory, 'segment'), 'create')
  for (let count = 0; count < 20; count++) file.sync()
  fs.renameSync(directory, `${directory}-old`)
  file.sync()
  fs.cpSync(`${directory}-old`, directory, { recursive: true })
  expect(() => file.sync()).toThrow(expect.objectContaining({ code: 'ESTALE' }))
  file.close()
})

it.each([
  { dev: 1n, ino: 7n, bigint: false },
  { dev: 1n, ino: 10n ** 15n - 1n, bigint: false },
  { dev: 1n, ino: 2n ** 53n, bigint: true },
  { dev: 2n ** 60n, ino: 7n, bigint: true },
  // Node reports numbers from 2^63 as negative bigints.
  { dev: 1n, ino: -2n, bigint: true },
])('directory $dev:$ino differs from its neighbours, and is looked up with bigint: $bigint', ({ dev, ino, bigint }) => {
  let found = { dev, ino }
  const rounded = (value: bigint): number => Number(BigInt.asUintN(64, value))
  const stat = vi
    .spyOn(fs, 'statSync')
    .mockImplementation(((_: string, options: { bigint: boolean }) =>
      options.bigint ? found : { dev: rounded(found.dev), ino: rounded(found.ino) }) as never)
  const home = homeAt('/log')
  expect(isReplaced(home)).toBe(false)
  expect(stat).toHaveBeenLastCalledWith('/log', { bigint })
  found = { dev, ino: ino + 1n }
  expect(isReplaced(home)).toBe(true)
  found = { dev: dev + 1n, ino }
  expect(isReplaced(home)).toBe(true)
})
