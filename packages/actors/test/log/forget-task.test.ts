import fs from 'node:fs'
import path from 'node:path'
import { NodeFileSystem, type Retention, segmentFileName } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { forget } from '#actors/log/pool/forget-task.js'
import { openInlineLog, temporaryDirectory } from './fixture.js'

test('retention passes a missing first segment only when a later one expires', async () => {
  const dir = temporaryDirectory()
  const log = await openInlineLog(dir)
  const topic = await log.topic('trips', { codec: 'utf8', segmentEntries: 1 })
  for (const value of 'abcd') await topic.append(value)
  await log.close()
  const partitionDirectory = path.join(dir, 'default/trips/0')
  fs.rmSync(path.join(partitionDirectory, segmentFileName(0)))
  const open = { baseOffset: 3, offset: 4, position: 0 }
  const retain = (retention: Retention) =>
    forget(new NodeFileSystem(), { step: 'retain', partitionDirectory, open, retention, times: { nowMs: Date.now() } })
  expect(retain({ records: 100 })).toMatchObject({ offsetFirst: 0, isRaised: false })
  expect(retain({ records: 2 })).toMatchObject({ offsetFirst: 2, isRaised: true })
})
