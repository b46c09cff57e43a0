import fs from 'node:fs'
import path from 'node:path'
import { describe, expect, it } from 'vitest'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { valuesOf, walrus, walrusIngest } from './support/walrus-command.js'

function setUp(name: string, content: string) {
  const directory = temporaryDirectory()
  const [file, dir] = [path.join(directory, name), path.join(directory, 'data')]
  fs.writeFileSync(file, content)
  return { dir, words: [file, '--dir', dir, '--topic', 't', '--partitions', '1', '--durability', 'os'] }
}

describe('a .json file', () => {
  it.each([
    ['in the middle', '{"n":1}\n{"n":\n{"n":3}\n{"n":4}\n', 2, ['{"n":1}', '{"n":3}', '{"n":4}']],
    ['at the beginning', '{"n":[{"a\r\n{"n":2}\r\n', 1, ['{"n":2}']],
    ['that starts like an array', '[1,2]}\n{"n":2}\n{"n":3}\n', 1, ['{"n":2}', '{"n":3}']],
  ])('with one object per line loses only the truncated line (a line %s)', async (_, content, line, expected) => {
    const { dir, words } = setUp('a.json', content)
    expect((await walrusIngest(words)).summary).toMatchObject({ rejected: 1, rejects: [{ line }] })
    expect(await valuesOf(dir, 't')).toEqual(expected)
  })

  it.each([
    ['an object of several lines', '{"n":1}\n{"n":2}\n{"n":3}\n{"n":\n4}\n', 4],
    ['two objects in a line', '{"n":1}\n{"n":2}\n{"n":3}{"n":4}\n', 4],
    ['an array whose commas are on separate lines', '[\n{"n":1}\n,\n{"n":2}\n]\n', 2],
    ['a line that is an object within another', '{"a":\n{"n":1}\n}\n', 1],
  ])('with %s is split into values by matching brackets', async (_, content, records) => {
    expect((await walrusIngest(setUp('a.json', content).words)).summary).toMatchObject({ records, rejected: 0 })
  })

  it('that is split by matching brackets has each malformed value reported with the number of lines that it spans', async () => {
    const { words } = setUp('a.json', '{"n":1}\n{"n":\n{"n":3}\n{"n":4}\n')
    const { summary } = await walrusIngest([...words, '--format', 'json'])
    expect(summary.rejects[0].reason).toContain('all its 3 lines are left out')
  })
})

it.each([[[]], [['--strict']]])('the empty lines of a .log file are skipped and counted (flags: %j)', async (flags) => {
  const { words } = setUp('a.log', 'first\n\n\r\nthird\n')
  expect((await walrusIngest([...words, ...flags])).summary).toMatchObject({ records: 2, emptyLines: 2, rejected: 0 })
  const { code, stdout, stderr } = await walrus(['ingest', ...words, ...flags])
  expect(stdout + stderr).toContain('2 empty lines skipped')
  expect(code).toBe(0)
})
