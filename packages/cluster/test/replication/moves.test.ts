import { expect, test } from 'vitest'
import { PartitionStory } from './partition-story.js'

// Tests of how a partition leader handles the moves that the balancer requests.

/** Four nodes: 1 leads, 2 and 3 follow, and 4 has no replica. */
function storyOf(isBalanced = true) {
  const story = new PartitionStory(1, { nodes: 4, copies: 3, copiesWanted: 3, isQuiet: true })
  const leader = story.nodes[0].partition!
  const setNodes = leader.setNodes.bind(leader)
  leader.setNodes = (views) => setNodes(new Map([...views].map(([id, view]) => [id, { ...view, isBalanced }])))
  leader.setNodes(leader.nodes)
  story.fill(3)
  const move = (copies: number[], holder: number, lease = 1): void =>
    leader.receive(4, { type: 'move', lease, copies, holder })
  const starve = (node: number): void => {
    story.isLost = (_from, to, message) => to === node && 'batches' in message
  }
  const isFed = (node: number): boolean => leader.lags.some(([id]) => id === node)
  const stopBalancing = (): void => {
    isBalanced = false
    leader.setNodes(leader.nodes)
  }
  return { story, move, starve, isFed, stopBalancing }
}

test.each([
  ['a new replica', [1, 2, 4], 1, 4],
  ['the next leader', [1, 2, 3], 3, 3],
])('appends continue under the old lease until %s has caught up', (_, copies, holder, late) => {
  const { story, move, starve } = storyOf()
  starve(late)
  story.until('a record is acknowledged', story.put())
  move(copies, holder)
  story.pass(1000)
  story.until('another one is acknowledged', story.put())
  expect(story.chain).toHaveLength(1)
  story.isLost = () => false
  story.until('there is another lease', () => story.chain.length === 2)
  expect(story.chain[1]).toMatchObject({ copies, holder, first: 5 })
  story.heal()
})

test('when a full lease is rotated, no replica is replaced by one that has not caught up', () => {
  const { story, move, starve } = storyOf()
  starve(4)
  move([1, 2, 4], 1)
  story.fill(20)
  story.until('there is another lease', () => story.chain.length === 2)
  expect(story.chain[1].copies).toEqual([1, 2, 3])
})

test.each([
  ['is meant for another lease', true, [1, 2, 4], 2],
  ['has fewer replicas', true, [1, 4], 1],
  ['names a node twice', true, [1, 4, 4], 1],
  ['names an unknown node', true, [1, 4, 9], 1],
  ['arrives while balancing is off', false, [1, 2, 4], 1],
])('a move is ignored if it %s', (_, isBalanced, copies, lease) => {
  const { story, move } = storyOf(isBalanced)
  move(copies, 4, lease)
  story.pass(1000)
  expect(story.chain).toHaveLength(1)
  expect(story.nodes[3].partition!.log.next).toBe(0)
})

test('a requested move expires unless the request is repeated', () => {
  const { story, move, starve, isFed } = storyOf()
  starve(4)
  for (let count = 0; count < 3; count++) {
    move([1, 2, 4], 1)
    story.pass(2000)
    expect(isFed(4)).toBe(true)
  }
  story.pass(2000)
  expect(isFed(4)).toBe(false)
})

test('a leader keeps replicating to a node in its proposed lease, even after that node restarts', () => {
  const { story, move, isFed } = storyOf()
  story.proposals = 'late'
  move([1, 2, 4], 1)
  story.pass(300)
  story.isLost = (from) => from === 4
  story.stop(story.nodes[3], false)
  story.start(story.nodes[3])
  story.pass(400)
  expect(isFed(4)).toBe(true)
})

test('a leader still lists a node in its proposed lease after the move is canceled', () => {
  const { story, move, isFed, stopBalancing } = storyOf()
  story.proposals = 'late'
  move([1, 2, 4], 1)
  story.pass(300)
  stopBalancing()
  story.pass(300)
  expect(isFed(4)).toBe(true)
  story.deliverProposals()
  expect(story.chain[1].copies).toEqual([1, 2, 4])
})

test('a leader leaves the replacement of a draining replica to the balancer', () => {
  const { story } = storyOf()
  story.nodes[1].isDraining = true
  story.pass(1000)
  expect(story.nodes[3].partition!.log.next).toBe(0)
})
