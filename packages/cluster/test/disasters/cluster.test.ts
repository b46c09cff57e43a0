import { expect, test } from 'vitest'
import { checkStories, linesOf } from './check-stories.js'
import { ClusterStory } from './cluster-story.js'

test('after an adoption or a rescue, no group skips a record and no scheduled record is lost or duplicated', async () => {
  await checkStories(ClusterStory, 'disasters/cluster', 8)
})

test('a seed produces the same story on every run', async () => {
  expect(await linesOf(ClusterStory, 5)).toEqual(await linesOf(ClusterStory, 5))
})
