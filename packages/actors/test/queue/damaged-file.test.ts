import { readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { Walrus } from '#actors/index.js'
import { EVENTUALLY, until } from '../../../core/test/support/waiting.js'
import { openInlineLog, temporaryDirectory } from '../log/fixture.js'

test("with recovery: 'skip', a queue with a damaged job and a damaged result in its file fails only those two", async () => {
  const directory = temporaryDirectory()
  const walrus = await Walrus.open(directory, { writerThreadsMax: 1, recovery: 'skip' })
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

describe("with recovery: 'strict', a queue waits at a missing segment, and loses no job", () => {
  const IDS = Array.from({ length: 5 }, (_, index) => `mail ${index}`)

  test.for(['before', 'after'])('that goes missing %s the service has indexed it', async (when) => {
    const warnings = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    onTestFinished(() => warnings.mockRestore())
    const directory = temporaryDirectory()
    const open = async () => {
      const walrus = await openInlineLog(directory, { durability: 'disk' })
      return [walrus, await walrus.queue<string>('mails')] as const
    }
    let [walrus, mails] = await open()
    // Each takes a segment.
    for (const id of IDS) await mails.topic.append('x'.repeat(4_500_000), { key: id })
    if (when === 'after') await mails.counts()
    else await walrus.close()
    const folder = path.join(directory, 'default', 'mails', '0')
    const names = readdirSync(folder).filter((name) => /^0+1\.(log|index)$/.test(name))
    for (const name of names) renameSync(path.join(folder, name), path.join(directory, name))
    if (when === 'before') [walrus, mails] = await open()

    const sent: string[] = []
    mails.work((_, { id }) => void sent.push(id))
    await until(() => warnings.mock.calls.some(([warning]) => /SEGMENT_CORRUPT.*walrus verify/.test(String(warning))))
    await expect(mails.get('mail 1')).rejects.toMatchObject({ code: 'SEGMENT_CORRUPT' })
    for (const name of names) renameSync(path.join(directory, name), path.join(folder, name))
    await mails.result(IDS.at(-1)!)
    expect(sent).toEqual(IDS)
  })
})
