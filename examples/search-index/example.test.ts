import { expect, test } from 'vitest'
import { withTestKit } from 'walrus-log'
import { outputOf } from '../support/copied.js'
import { SearchIndex } from './index.actor.js'

test('the index in another thread finds old and new tickets, and reports its progress', async () => {
  expect((await outputOf(import.meta.url)).split('\n')).toEqual([
    '100000 tickets are indexed',
    'slow printer: { count: 5000, first: [ 0, 20, 40 ] }',
    'printer fire: { count: 1, first: [ 100000 ] }',
    '',
  ])
})

test('a new index answers from all tickets, indexes each once, and passes one without a text', () =>
  withTestKit(async ({ walrus }) => {
    const tickets = await walrus.topic('tickets', { codec: 'json' })
    await tickets.appendBatch([{ id: 0, text: 'slow' }, { id: 1 }, null, { id: 3, text: 'too slow' }])
    expect(await new SearchIndex(walrus).search('slow')).toEqual({ count: 2, first: [0, 3] })
    const index = new SearchIndex(walrus)
    expect(await Promise.all([index.catchUp(), index.catchUp()])).toEqual([4, 0])
  }))
