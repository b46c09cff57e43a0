import { expect, test } from 'vitest'
import { checkStories, linesOf } from './check-stories.js'
import { HostStory } from './host-story.js'

test('after takeovers, restores and power failures, no group skips a record and no scheduled record is lost or duplicated', async () => {
  await checkStories(HostStory, 'disasters/host', 12)
})

test('a seed produces the same story on every run', async () => {
  expect(await linesOf(HostStory, 4)).toEqual(await linesOf(HostStory, 4))
})
