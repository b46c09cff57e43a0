import fs from 'node:fs'
import path from 'node:path'
import { describe, expect, test } from 'vitest'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { startWalrus, valuesOf, walrus } from '../../packages/command/test/support/walrus-command.js'

// Resumes ingests across an upgrade and a rollback. See upgrade.test.ts for how the last release is built.

const EARLIER = process.env['WALRUS_EARLIER_BUILD']

/** A file's first record, a line that only 0.9.0 stores, and a further record. */
const FILES: [name: string, first: string, stray: string, next: string, flags: string[]][] = [
  ['header.csv', 'id,name\n1,Tea\n', 'id,name\n', '2,Coffee\n', []],
  ['note.csv', 'id,name\n1,Tea\n', '\nSource: a shop\n', '2,Coffee\n', []],
  ['deep.ndjson', '1\n', `${'['.repeat(5000)}${']'.repeat(5000)}\n`, '2\n', []],
  ['hole.log', '\0\0\0\0\0\0\0\0one\n', 'cut \x93\n', 'two\n', ['--encoding', 'shift_jis']],
  ['korean.log', 'one\n', '\x8c\x63\n', 'two\n', ['--encoding', 'euc-kr']],
]

function setUp(name: string, flags: string[]) {
  const directory = temporaryDirectory()
  const [file, dir] = [path.join(directory, name), path.join(directory, 'data')]
  const words = ['ingest', file, '--resume', '--topic', 't', '--partitions', '1', '--dir', dir, ...flags]
  return {
    add: (text: string) => fs.appendFileSync(file, text, 'latin1'),
    now: () => walrus(words),
    earlier: () => startWalrus(words, { commandFile: path.join(EARLIER!, 'dist/command/main.js') }).ended,
    count: async () => (await valuesOf(dir, 't')).length,
  }
}

describe.runIf(EARLIER !== undefined).each(FILES)('%s', (name, first, stray, next, flags) => {
  test('is refused by 0.9.0 once this build has rejected a line that 0.9.0 would store', async () => {
    const { add, now, earlier, count } = setUp(name, flags)
    add(first + stray + next)
    expect(await now()).toMatchObject({ code: 1 })
    add(next)
    expect(await earlier()).toMatchObject({ code: 2, stderr: expect.stringContaining('0.10.0 or later') })
    expect(await count()).toBe(2)
    expect(await now()).toMatchObject({ code: 0 })
    expect(await count()).toBe(3)
  })

  test('is otherwise resumed by 0.9.0, and what that has stored still counts afterwards', async () => {
    const { add, now, earlier, count } = setUp(name, flags)
    add(first)
    expect(await now()).toMatchObject({ code: 0 })
    add(stray + next)
    expect(await earlier()).toMatchObject({ code: 0 })
    add(next)
    expect(await now()).toMatchObject({ code: 0 })
    expect(await count()).toBe(4)
  })
})
