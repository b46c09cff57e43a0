import path from 'node:path'
import { Walrus } from '@walrus-log/actors'
import { NodeFileSystem } from '@walrus-log/core'
import { expect, onTestFinished, test } from 'vitest'
import { writeStoreNote } from '#store/opening/store-note.js'
import { temporaryDirectory } from '../../../core/test/support/temporary.js'
import { PLACE } from '../support/opening-world.js'

async function mirroredDirectory(): Promise<string> {
  const directory = temporaryDirectory()
  await (await Walrus.open(directory)).close()
  const note = { ...PLACE, endpoint: 'http://127.0.0.1:1', epoch: 1 }
  writeStoreNote(new NodeFileSystem(), path.join(directory, 'default'), note)
  return directory
}

test.each([false, true])('a mirrored directory opens without its store only offline (shared: %s)', async (shared) => {
  const directory = await mirroredDirectory()
  await expect(Walrus.open(directory, { shared })).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
    message: expect.stringContaining(`store: '${PLACE.url}', or with offline: true`),
  })
  const walrus = await Walrus.open(directory, { shared, offline: true })
  onTestFinished(() => walrus.close())
  expect(await (await walrus.topic('orders', { codec: 'json' })).append(1)).toMatchObject({ offset: 0 })
  if (shared) await expect(Walrus.open(directory, { shared })).rejects.toThrow('pass offline: true in all processes')
})

test('an offline log has no store', async () => {
  const opening = Walrus.open(temporaryDirectory(), { offline: true, store: PLACE.url })
  await expect(opening).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', field: 'offline' })
})
