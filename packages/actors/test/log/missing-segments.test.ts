import fs from 'node:fs'
import path from 'node:path'
import { describe, expect, test } from 'vitest'
import { Walrus } from '#actors/index.js'
import { expectRefusal, openLog, readAll, readValues, temporaryDirectory } from './fixture.js'

const VALUES = Array.from({ length: 10 }, (_none, index) => `value ${index}`)

/** Creates and closes a log. Each topic has three synced segments of three records, and a last segment with one. */
async function closedLog(...topics: string[]): Promise<string> {
  const directory = temporaryDirectory()
  const walrus = await openLog(directory, { durability: 'disk', writerThreadsMax: 1 })
  for (const name of topics) {
    const topic = await walrus.topic(name, { codec: 'utf8', segmentEntries: 3 })
    const producer = topic.producer()
    for (const value of VALUES) await producer.append(value)
  }
  await walrus.close()
  return directory
}

function segmentsOf(directory: string, topic: string): string[] {
  const partition = path.join(directory, 'default', topic, '0')
  const names = fs.readdirSync(partition).filter((name) => name.endsWith('.log'))
  return names.sort().map((name) => path.join(partition, name))
}

/** For each kind of loss: how to cause it, the first missing offset, and the remaining values. */
const LOSSES: Record<string, { lose: (segments: string[]) => void; offset: number; left: string[] }> = {
  last: { lose: (segments) => fs.rmSync(segments.at(-1)!), offset: 9, left: VALUES.slice(0, 9) },
  end: { lose: (segments) => fs.truncateSync(segments.at(-1)!, 64), offset: 9, left: VALUES.slice(0, 9) },
  first: {
    lose: ([first]) => {
      for (const file of [first, first.replace('.log', '.index')]) fs.rmSync(file)
    },
    offset: 0,
    left: VALUES.slice(3),
  },
}

describe('a cleanly closed log', () => {
  test("that has lost its first segment, its last segment or its last records opens only with recovery 'truncate'", async () => {
    const losses = Object.entries(LOSSES)
    const directory = await closedLog(...Object.keys(LOSSES))
    for (const [name, { lose }] of losses) lose(segmentsOf(directory, name))
    const strict = await openLog(directory, { recovery: 'strict' })
    for (const [name, { offset }] of losses) {
      await expectRefusal(strict.topic(name), 'SEGMENT_CORRUPT', { offset })
    }
    await strict.close()
    const readOnly = await Walrus.open(directory, { readOnly: true })
    for (const [name, { offset }] of losses) await expectRefusal(readOnly.topic(name), 'SEGMENT_CORRUPT', { offset })
    await readOnly.close()
    for (const recovery of ['truncate', 'strict'] as const) {
      const walrus = await openLog(directory, { recovery })
      for (const [name, { left }] of losses) expect(await readValues(await walrus.topic(name))).toEqual(left)
      await walrus.close()
    }
  })

  test("with a corrupt header in a middle segment is truncated by recovery 'truncate', which saves and reports the removed files", async () => {
    const directory = await closedLog('t')
    const segments = segmentsOf(directory, 't')
    const lost = segments.slice(1).map((file) => fs.readFileSync(file))
    const handle = fs.openSync(segments[1], 'r+')
    fs.writeSync(handle, Buffer.from('XXXX'), 0, 4, 5)
    fs.closeSync(handle)
    let kept: readonly string[] = []
    const onEvent = (event: { type: string; kept?: readonly string[] }) => {
      if (event.type === 'recovered') kept = event.kept!
    }
    const walrus = await openLog(directory, { recovery: 'truncate', onEvent })
    expect((await readAll(await walrus.topic('t'))).map(({ value }) => value)).toEqual(VALUES.slice(0, 3))
    const found = kept.filter((file) => file.includes('.log.')).sort()
    expect(found).toHaveLength(lost.length)
    for (const [index, file] of found.slice(1).entries()) expect(fs.readFileSync(file)).toEqual(lost[index + 1])
  })
})
