import { expect, test } from 'vitest'
import { JoinedTurn } from '#actors/log/append/joining.js'

/** The partitions of each callback's records, in turns whose callbacks append this many records each. */
function partitionsOf(partitions: number, turns: number[][]): string[] {
  let next = 0
  return turns.flatMap((callbacks) => {
    const turn = new JoinedTurn(next)
    const used = callbacks.map((records) => {
      const chosen = Array.from({ length: records }, (_, record) => (next + record) % partitions)
      next = turn.rewind((next + records) % partitions)
      return chosen.join('')
    })
    next = turn.end(next)
    return used
  })
}

test("a turn's callbacks begin at one partition, and the next turn continues after them", () => {
  expect(partitionsOf(8, [[1, 1, 1], [2, 2], [1]])).toEqual(['0', '0', '0', '12', '12', '3'])
})

test('a callback whose records all have keys does not hold up the rotation', () => {
  expect(partitionsOf(4, [[1, 0], [0, 1, 0], [0], [1]]).join('')).toBe('012')
})
