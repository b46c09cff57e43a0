import { expect, test } from 'vitest'
import { withTestKit } from '#actors/index.js'

test('of the calls that remove a job at once, only one reports it', () =>
  withTestKit(async ({ walrus }) => {
    const queue = await walrus.queue('jobs')
    await queue.add(1, { id: 'a' })
    expect(await Promise.all([1, 2, 3].map(() => queue.remove('a')))).toEqual([true, false, false])
    expect(await queue.get('a')).toBeUndefined()
  }))
