import fs from 'node:fs'
import path from 'node:path'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { NodeFileSystem } from '#core/storage/node-file-system.js'
import { temporaryDirectory } from '../support/temporary.js'

afterEach(() => {
  vi.restoreAllMocks()
})

const system = new NodeFileSystem()

function created(name = path.join(temporaryDirectory(), 'file')) {
  return { name, file: system.open(name, 'create') }
}

/** Returns views of 0 to 12 bytes, and their concatenation. */
function someViews(count: number): { views: Uint8Array[]; all: Buffer } {
  const views = Array.from({ length: count }, (_, index) => new Uint8Array(index % 13).fill(index % 251))
  return { views, all: Buffer.concat(views) }
}

describe('writeMany', () => {
  it.each([0, 1, 2, 1023, 1024, 1025, 2048, 5000])(
    'writes the views consecutively, at most 1024 per call (views: %d)',
    (count) => {
      const writev = vi.spyOn(fs, 'writevSync')
      const { name, file } = created()
      const { views, all } = someViews(count)
      file.write(Buffer.from('head'), 0, 4, 0)
      file.writeMany(views, 4)
      file.close()
      expect(fs.readFileSync(name)).toEqual(Buffer.concat([Buffer.from('head'), all]))
      expect(writev.mock.calls.every(([, group]) => group.length <= 1024)).toBe(true)
      expect(writev).toHaveBeenCalledTimes(Math.ceil(count / 1024))
    },
  )

  it('continues after a short write of any length', () => {
    const writev = fs.writevSync
    const write = fs.writeSync
    const { views, all } = someViews(30)
    for (let taken = 0; taken <= all.length; taken++) {
      vi.spyOn(fs, 'writevSync').mockImplementation((descriptor, group, position) => {
        const bytes = Buffer.concat(group as Uint8Array[]).subarray(0, taken)
        return writev(descriptor, [bytes], position)
      })
      // Each follow-up write accepts at most three bytes.
      vi.spyOn(fs, 'writeSync').mockImplementation(((...[descriptor, source, offset, length, position]: number[]) =>
        write(descriptor, source as unknown as Uint8Array, offset, Math.min(length, 3), position)) as never)
      const { name, file } = created()
      file.writeMany(views, 0)
      file.close()
      expect(fs.readFileSync(name), `${taken} bytes taken`).toEqual(all)
      vi.restoreAllMocks()
    }
  })

  it('fails with EIO if a write accepts no bytes and reports no error', () => {
    vi.spyOn(fs, 'writevSync').mockReturnValue(0)
    vi.spyOn(fs, 'writeSync').mockReturnValue(0)
    const { file } = created()
    expect(() => file.writeMany([Buffer.from('ab'), Buffer.from('c')], 0)).toThrow(
      expect.objectContaining({ code: 'EIO' }),
    )
    expect(() => file.write(Buffer.from('ab'), 0, 2, 0)).toThrow(expect.objectContaining({ code: 'EIO' }))
    file.close()
  })
})

describe('the file system', () => {
  it('reads to the end of the file despite short reads', () => {
    const { file } = created()
    file.write(Buffer.from('0123456789'), 0, 10, 0)
    const read = fs.readSync
    vi.spyOn(fs, 'readSync').mockImplementation(((...[descriptor, target, offset, length, position]: number[]) =>
      read(descriptor, target as unknown as Uint8Array, offset, Math.min(length, 3), position)) as never)
    const target = Buffer.alloc(20)
    expect(file.read(target, 5, 15, 2)).toBe(8)
    expect(target.toString('latin1', 5, 13)).toBe('23456789')
    expect(file.read(target, 0, 5, 10)).toBe(0)
    file.close()
  })

  it('refuses to create an existing file or to open a missing one', () => {
    const { name, file } = created()
    file.close()
    expect(() => system.open(name, 'create')).toThrow(expect.objectContaining({ code: 'EEXIST' }))
    expect(() => system.open(`${name}x`, 'write')).toThrow(expect.objectContaining({ code: 'ENOENT' }))
    expect(() => system.list(`${name}x`)).toThrow(expect.objectContaining({ code: 'ENOENT' }))
    expect(system.exists(`${name}x`)).toBe(false)
  })

  it('throws on an I/O error in exists instead of reporting the file as missing', () => {
    const { name, file } = created()
    file.close()
    expect([name, `${name}x`, path.join(name, 'below')].map((other) => system.exists(other))).toEqual([
      true,
      false,
      false,
    ])
    vi.spyOn(fs, 'existsSync').mockReturnValue(false)
    const failWith = (code: string) =>
      vi.spyOn(fs, 'statSync').mockImplementation(() => {
        throw Object.assign(new Error(code), { code, errno: -1 })
      })
    failWith('EACCES')
    expect(system.exists(name)).toBe(false)
    for (const code of ['EIO', 'ENOMEM', 'ETIMEDOUT']) {
      failWith(code)
      expect(() => system.exists(name)).toThrow(code)
    }
  })

  it('syncs the parent of each new directory, and also the parent of the deepest existing one', () => {
    const top = temporaryDirectory()
    const synced: string[] = []
    vi.spyOn(system, 'syncDirectory').mockImplementation((directory) => {
      synced.push(path.relative(top, directory))
    })
    system.makeDirectory(path.join(top, 'a/b/c'))
    // Sync from the top down, so that each directory is durable before it has any entries.
    expect(synced).toEqual(['..', '', 'a', 'a/b'])
    synced.length = 0
    system.makeDirectory(path.join(top, 'a/b/d'))
    expect(synced).toEqual(['a', 'a/b'])
    synced.length = 0
    system.makeDirectory(path.join(top, 'a/b/d'))
    expect(synced).toEqual(['a/b'])
  })

  it('fails without looping if a directory cannot be created', () => {
    const make = vi.spyOn(fs, 'mkdirSync').mockImplementation(() => {
      // Linux returns this for a name below /proc, even though the parent exists.
      throw Object.assign(new Error('ENOENT'), { code: 'ENOENT' })
    })
    const top = temporaryDirectory()
    expect(() => system.makeDirectory(path.join(top, 'a/b'))).toThrow(expect.objectContaining({ code: 'ENOENT' }))
    expect(make).toHaveBeenCalledTimes(1)
    vi.restoreAllMocks()
    fs.writeFileSync(path.join(top, 'file'), '')
    expect(() => system.makeDirectory(path.join(top, 'file'))).toThrow(expect.objectContaining({ code: 'EEXIST' }))
    expect(() => system.makeDirectory(path.join(top, 'file/a/b'))).toThrow(expect.objectContaining({ code: 'ENOTDIR' }))
    expect(fs.readdirSync(top)).toEqual(['file'])
  })

  it('ignores EINVAL from a directory sync, but not other errors', () => {
    const directory = temporaryDirectory()
    const failWith = (code: string) =>
      vi.spyOn(fs, 'fsyncSync').mockImplementation(() => {
        throw Object.assign(new Error(code), { code })
      })
    failWith('EINVAL')
    system.syncDirectory(directory)
    vi.restoreAllMocks()
    failWith('EIO')
    expect(() => system.syncDirectory(directory)).toThrow('EIO')
  })
})

describe('a sync', () => {
  it('fails if the OS cannot write the data back', () => {
    const { file } = created()
    vi.spyOn(fs, 'fdatasyncSync').mockImplementation(() => {
      throw Object.assign(new Error('EIO'), { code: 'EIO' })
    })
    expect(() => file.sync()).toThrow('EIO')
    file.close()
  })

  it('of a removed file fails, because its data would be unreachable', () => {
    const { name, file } = created()
    file.write(Buffer.from('data'), 0, 4, 0)
    file.sync()
    fs.rmSync(name)
    expect(() => file.sync()).toThrow(expect.objectContaining({ code: 'ENOENT' }))
    file.close()
  })

  it('of a renamed file succeeds', () => {
    const { name, file } = created()
    file.write(Buffer.from('data'), 0, 4, 0)
    fs.renameSync(name, `${name}.moved`)
    file.sync()
    file.close()
    expect(fs.readFileSync(`${name}.moved`, 'utf8')).toBe('data')
  })
})

describe('a listing', () => {
  const [BTRFS, EXT4] = [0x9123683e, 0xef53]

  /** A directory with the files `a` and `b`, on a file system of this type. `during` may change what each `readdir` returns. */
  function listed(type: number, during: (names: string[], call: number, directory: string) => string[]) {
    const directory = temporaryDirectory()
    for (const name of ['a', 'b']) fs.writeFileSync(path.join(directory, name), '')
    const readdir = fs.readdirSync
    let calls = 0
    vi.spyOn(fs, 'statfsSync').mockReturnValue({ type } as fs.StatsFs)
    const spy = vi.spyOn(fs, 'readdirSync')
    spy.mockImplementation(() => during(readdir(directory), calls++, directory) as never)
    const names = system.list(directory).sort()
    spy.mockRestore()
    return { names, calls }
  }

  it.each([0, 1])('has a file that btrfs omits because a rename replaces it during readdir %i', (omitting) => {
    const { names } = listed(BTRFS, (all, call) => all.filter((name) => call !== omitting || name !== 'a'))
    expect(names).toEqual(['a', 'b'])
  })

  it('lacks a file that was removed after the first readdir', () => {
    const { names } = listed(BTRFS, (all, _, directory) => {
      fs.rmSync(path.join(directory, 'a'), { force: true })
      return all
    })
    expect(names).toEqual(['b'])
  })

  it.runIf(process.platform === 'linux')('takes one readdir on ext4', () => {
    expect(listed(EXT4, (all) => all)).toEqual({ names: ['a', 'b'], calls: 1 })
  })
})
