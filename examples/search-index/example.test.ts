import { expect, test } from 'vitest'
import { outputOf } from '../support/copied.js'

test('the index in another thread finds old and new tickets, and reports its progress', async () => {
  expect((await outputOf(import.meta.url)).split('\n')).toEqual([
    '100000 tickets are indexed',
    'slow printer: { count: 5000, first: [ 0, 20, 40 ] }',
    '1 more is indexed',
    'printer fire: { count: 1, first: [ 100000 ] }',
    '',
  ])
})
