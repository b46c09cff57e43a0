import { expect, test } from 'vitest'
import { ASSIGNORS, type Subscriber } from '#kafka/groups/assignors.js'
import { type PartitionKey, topicOf } from '#kafka/groups/partitions.js'
import { below, randomOf, SEED } from '../../../core/test/support/random.js'

const uniform = ASSIGNORS.get('uniform')!
const range = ASSIGNORS.get('range')!
const member = (name: string, topics: Iterable<string>, previous = new Set<PartitionKey>()): Subscriber => ({
  name,
  topics: new Set(topics),
  previous,
})

test('the range assignor splits topics of equal size identically, in order of member name', () => {
  const counts = new Map(Object.entries({ a: 3, b: 3 }))
  const assignments = range([member('y', 'ab'), member('x', 'ab')], counts)
  expect(assignments.map((assignment) => [...assignment].join(' '))).toEqual(['a:2 b:2', 'a:0 a:1 b:0 b:1'])
})

test('with equal subscriptions, the uniform assignor stays balanced and moves the fewest partitions when a member joins or leaves', () => {
  const random = randomOf(SEED)
  const counts = new Map(Object.entries({ a: 17, b: 5, c: 1 }))
  let assignments: Set<PartitionKey>[] = [new Set()]
  for (let round = 0; round < 300; round++) {
    const isJoin = assignments.length === 1 || random() < 0.55
    const before = isJoin
      ? [...assignments, new Set<PartitionKey>()]
      : assignments.toSpliced(below(random, assignments.length), 1)
    assignments = uniform(
      before.map((previous, index) => member(`m${index}`, 'abc', previous)),
      counts,
    )
    const sizes = assignments.map(({ size }) => size)
    expect([new Set(assignments.flatMap((assignment) => [...assignment])).size, sizes.reduce((a, b) => a + b)]).toEqual(
      [23, 23],
    )
    expect(Math.max(...sizes) - Math.min(...sizes)).toBeLessThanOrEqual(1)
    const moved = before.flatMap((assignment, index) => [...assignment].filter((key) => !assignments[index].has(key)))
    if (round > 0)
      expect(moved.length, `seed ${SEED}, round ${round}`).toBe(isJoin ? Math.floor(23 / assignments.length) : 0)
  }
})

test("with different subscriptions, the uniform assignor's result is stable and cannot be improved by moving one partition", () => {
  const random = randomOf(SEED)
  for (let round = 0; round < 200; round++) {
    const counts = new Map([...'abcd'].map((topic) => [topic, 1 + below(random, 9)]))
    const members = [...'vwxyz'].map((name) =>
      member(
        name,
        [...counts.keys()].filter(() => random() < 0.5),
      ),
    )
    const earlier = range(members, counts)
    const assignments = uniform(
      members.map((one, index) => ({ ...one, previous: earlier[index] })),
      counts,
    )
    expect(assignments.flatMap((assignment) => [...assignment]).sort()).toEqual(
      earlier.flatMap((assignment) => [...assignment]).sort(),
    )
    const isSettled = assignments.every((assignment, index) =>
      [...assignment]
        .map(topicOf)
        .every(
          (topic) =>
            members[index].topics.has(topic) &&
            members.every(({ topics }, other) => !topics.has(topic) || assignments[other].size + 2 > assignment.size),
        ),
    )
    expect(isSettled, `seed ${SEED}, round ${round}`).toBe(true)
    expect(
      uniform(
        members.map((one, index) => ({ ...one, previous: assignments[index] })),
        counts,
      ),
    ).toEqual(assignments)
  }
})
