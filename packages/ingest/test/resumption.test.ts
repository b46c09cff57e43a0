import fs from 'node:fs'
import path from 'node:path'
import { describe, expect, it } from 'vitest'
import type { OpenInput } from '#ingest/feed/feeder.js'
import { countOf, joinRanges, splitRanges } from '#ingest/resume/ingested-files.js'
import { notesInDirectory } from '#ingest/resume/notes.js'
import { Resumption } from '#ingest/resume/resumption.js'
import { inOrderOfTime } from '#ingest/rotation.js'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'

/** Returns helpers that write NDJSON files and simulate runs. A simulated run writes its notes but no records. */
function setUp() {
  const directory = temporaryDirectory()
  const write = (name: string, content: string) => fs.writeFileSync(path.join(directory, name), content)
  const inputOf = (name: string): OpenInput => {
    const file = path.join(directory, name)
    const { size, ino: inode } = fs.statSync(file)
    const none = { headBytes: 0, table: undefined, list: undefined, isOldMac: false, isEmpty: false, notes: [] }
    const layout = { ...none, format: 'ndjson', text: '' } as const
    return { name, path: file, sizeBytes: size, fileBytes: size, inode, encoding: undefined, layout, source: undefined }
  }
  const open = (names: string[], isResume = true) =>
    Resumption.open({
      notes: notesInDirectory(directory),
      inputs: names.map(inputOf),
      key: undefined,
      isResume,
      open: async ({ name }) => inputOf(name),
    })
  return { write, open }
}

it("if the log has lost its tail, a resumed run looks for its records starting at the log's new end", async () => {
  const { write, open } = setUp()
  write('a.ndjson', '1\n2\n')
  const first = await open(['a.ndjson'], false)
  expect(await first.begin([0], [1000])).toEqual([[]])
  await first.end([{ added: [2], crc: 0 }])
  const resumption = await open(['a.ndjson'])
  expect(await resumption.begin([1], [900])).toEqual([[[0, 1]]])
  expect(resumption.offsets).toEqual([900])
  expect([900, 901].map((begin) => resumption.isWhole([begin]))).toEqual([true, false])
})

it('later runs know which records a resumed run has ingested from a rotated copy of a log', async () => {
  const { write, open } = setUp()
  write('app.log', '"day 1, line 1"\n"day 1, line 2"\n"day 1, line 3"\n')
  const interrupted = await open(['app.log'])
  await interrupted.begin([0], [0])
  await interrupted.end([{ added: [1], crc: undefined }])
  // The log was copied before its last line was written, and then truncated.
  write('app.log.1', '"day 1, line 1"\n"day 1, line 2"\n')
  write('app.log', '"day 2, line 1"\n')
  const names = ['app.log.1', 'app.log']
  const resumed = await open(names)
  expect(await resumed.begin([1], [1])).toEqual([[[0, 1]], []])
  const added = names.map(() => ({ added: [1], crc: 0 }))
  await resumed.end(added)
  const next = await open(names)
  expect(await next.begin([3], [3])).toEqual([[[0, 2]], [[2, 3]]])
})

describe('a killed run over several files', () => {
  it('has its records attributed to the right files, even if the files were renamed', async () => {
    for (const [sent, there] of [
      [0, [[], []]],
      [1, [[[0, 1]], []]],
      [3, [[[0, 3]], []]],
      [4, [[[0, 3]], [[3, 4]]]],
      [5, [[[0, 3]], [[3, 5]]]],
    ] as const) {
      const { write, open } = setUp()
      write('a.ndjson', '1\n2\n3\n')
      write('b.ndjson', '4\n5\n')
      await (await open(['a.ndjson', 'b.ndjson'], false)).begin([0], [0])
      write('b.ndjson', '1\n2\n3\n7\n')
      write('a.ndjson', '4\n5\n6\n')
      const resumed = await open(['a.ndjson', 'b.ndjson'])
      expect(await resumed.begin([sent], [sent]), `${sent} sent`).toEqual([there[1], there[0]])
      // Simulate a second kill, after all records were sent.
      const known = await (await open(['b.ndjson', 'a.ndjson'])).begin([7], [7])
      expect(
        known.map(([ranges]) => countOf(ranges)),
        `${sent} sent before`,
      ).toEqual([4, 3])
    }
  })

  it('has its records counted correctly if a chunk ends within a long line', async () => {
    const { write, open } = setUp()
    write('a.ndjson', `1\n2\n"${'x'.repeat(300_000)}"\n`)
    write('b.ndjson', '4\n5\n')
    const names = ['a.ndjson', 'b.ndjson']
    await (await open(names)).begin([0], [0])
    expect(await (await open(names)).begin([4], [4])).toEqual([[[0, 3]], [[3, 4]]])
  })

  it('is resumed without a file that was empty', async () => {
    const { write, open } = setUp()
    write('a.ndjson', '')
    write('b.ndjson', '4\n5\n')
    await (await open(['a.ndjson', 'b.ndjson'])).begin([0], [0])
    expect(await (await open(['b.ndjson'])).begin([1], [1])).toEqual([[[0, 1]]])
  })

  it('cannot be resumed without its first file', async () => {
    const { write, open } = setUp()
    write('a.ndjson', '1\n2\n3\n')
    write('b.ndjson', '4\n5\n')
    await (await open(['a.ndjson', 'b.ndjson'], false)).begin([0], [0])
    await expect((await open(['b.ndjson'])).begin([4], [4])).rejects.toThrow('name it too')
    // A run over an unrelated file is not affected.
    write('c.ndjson', '6\n')
    const other = await open(['c.ndjson'])
    expect(await other.begin([4], [4])).toEqual([[]])
    await other.end([{ added: [1], crc: 0 }])
    expect(await (await open(['b.ndjson', 'a.ndjson'])).begin([5], [5])).toEqual([[[3, 4]], [[0, 3]]])
  })
})

it('sequence ranges are unchanged after being split and rejoined', () => {
  const ranges = [0, 3, 5, 9]
  for (let count = 0; count <= 7; count++) {
    const [taken, left] = splitRanges(ranges, count)
    expect(joinRanges(taken, left)).toEqual(ranges)
    expect(countOf(taken)).toBe(count)
  }
})

it('rotated files are ordered oldest first, and other files keep their given order', () => {
  const inOrder = (...names: string[]) => inOrderOfTime(names.map((name) => ({ path: name }))).map((file) => file.path)
  expect(inOrder('app.log', 'b.csv', 'app.log.1', 'app.log.10', 'a.csv', 'app.log.2')).toEqual([
    'app.log.10',
    'b.csv',
    'app.log.2',
    'app.log.1',
    'a.csv',
    'app.log',
  ])
  expect(inOrder('app.log', 'app.log-20240102', 'app.log-20240101', 'x/app.log')).toEqual([
    'app.log-20240101',
    'app.log-20240102',
    'app.log',
    'x/app.log',
  ])
  for (const log of ['app.jsonl', 'nohup.out', 'messages', 'app-2.out']) {
    const numbered = [log, `${log}.1`, `${log}.2.gz`, `${log}.10.gz`]
    expect(inOrder(...numbered)).toEqual(numbered.toReversed())
    const dated = [`${log}-20240101.gz`, `${log}.2024-01-02`]
    expect(inOrder(log, ...dated)).toEqual([...dated, log])
  }
  for (const parts of [
    ['dump.1', 'dump.2'],
    ['a.csv.001', 'a.csv.002'],
    ['a.csv-1', 'a.csv-2'],
  ]) {
    expect(inOrder(...parts)).toEqual(parts)
  }
})
