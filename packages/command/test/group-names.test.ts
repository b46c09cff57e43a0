import { expect, test } from 'vitest'
import type { Sample } from '#command/records/watch.js'
import { sampleLines, sampleTables } from '#command/records/watch-text.js'

test("stats --watch escapes any control characters that a Kafka client puts in a group's name", () => {
  const groups = [{ group: 'a\u001b[2J\nb', lag: 0, recordsPerSecond: 0 }]
  const topics = [{ topic: 't', records: 0, bytes: 0, recordsPerSecond: 0, bytesPerSecond: 0, groups }]
  const sample = { at: 0, topics, process: null } as Sample
  const output = { colours: { bold: String }, columns: undefined } as never
  for (const text of [sampleLines(sample).join(), sampleTables(sample, output)])
    expect(text).toContain('a\\u001b[2J\\u000ab')
})
