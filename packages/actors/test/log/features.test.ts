import fs from 'node:fs'
import path from 'node:path'
import { NodeFileSystem, SCHEDULE_TOPIC, TopicStore } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { Walrus } from '#actors/index.js'
import { temporaryDirectory } from '../../../core/test/support/temporary.js'

test('a log records a feature at its first use, and is refused if it names a feature of a later release', async () => {
  const root = temporaryDirectory()
  const walrus = await Walrus.open(root)
  const { directory } = walrus
  const settings = () => JSON.parse(fs.readFileSync(path.join(directory, SCHEDULE_TOPIC, 'topic.json'), 'utf8'))
  const topic = await walrus.topic('mails', { codec: 'json' })
  await topic.schedule('plain', { afterMs: 3_600_000 })
  expect(settings()).not.toHaveProperty('features')
  await topic.schedule('digest', { id: 'digest', afterMs: 3_600_000 })
  await walrus.close()
  // 0.5.0 has this feature, and accepts only this version.
  expect(settings()).toMatchObject({ version: 1, features: ['jobs'] })

  const store = new TopicStore(new NodeFileSystem(), directory)
  store.open(SCHEDULE_TOPIC, { features: ['teleports'] }, { durability: 'disk' }, 0)
  expect(settings()).toMatchObject({ version: 3, features: ['jobs', 'teleports'] })
  await expect(Walrus.open(root)).rejects.toMatchObject({
    code: 'FORMAT_VERSION',
    message: expect.stringContaining('uses features that this release lacks (teleports)'),
  })
})
