import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { Walrus } from '#actors/index.js'
import { EVENTUALLY } from '../../../core/test/support/waiting.js'
import { temporaryDirectory } from '../log/fixture.js'

test('a queue with a damaged job and a damaged result in its file fails only those two', async () => {
  const directory = temporaryDirectory()
  const walrus = await Walrus.open(directory, { writerThreadsMax: 1 })
  onTestFinished(() => walrus.close())
  const queue = await walrus.queue<string, string>('jobs')
  const first = queue.work((input) => `result of ${input}`)
  await queue.add('first', { id: 'first' })
  await queue.result('first')
  await first.close()
  for (const id of ['before', 'damaged', 'after']) await queue.add(`input ${id}`, { id })

  const folder = path.join(directory, 'default', 'jobs', '0')
  const file = path.join(folder, readdirSync(folder).find((name) => name.endsWith('.log'))!)
  const bytes = readFileSync(file)
  for (const text of ['result of first', 'input damaged']) bytes[bytes.indexOf(text)] ^= 1
  writeFileSync(file, bytes, { flag: 'r+' })
  // The service keeps a new result in memory for a moment.
  await vi.waitFor(() => expect(queue.result('first')).rejects.toMatchObject({ code: 'SEGMENT_CORRUPT' }), EVENTUALLY)

  queue.work((input) => `result of ${input}`)
  for (const id of ['before', 'after']) expect(await queue.result(id)).toBe(`result of input ${id}`)
  await expect(queue.result('damaged')).rejects.toThrow("the job's record is damaged")
})
