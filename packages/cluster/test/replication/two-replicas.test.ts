import { describe, expect, it } from 'vitest'
import { PartitionStory } from './partition-story.js'

function twoOfThree(): PartitionStory {
  const story = new PartitionStory(1, { nodes: 3, copies: 2, copiesWanted: 2, isQuiet: true })
  story.fill(3)
  return story
}

describe('A failover of two replicas', () => {
  it('keeps both if both are available', () => {
    const story = twoOfThree()
    story.stop(story.nodes[0], false)
    story.start(story.nodes[0])
    story.fill(1)
    expect(story.chain.map(({ copies }) => copies)).toEqual([
      [1, 2],
      [1, 2],
    ])
    story.heal()
  })

  it("continues with one if the other's node is alive but its replica never answers", () => {
    const story = twoOfThree()
    story.isLost = (from) => from === 1
    story.stop(story.nodes[0], false)
    story.start(story.nodes[0])
    story.until('one replica continues', () => story.chain.length > 1)
    expect(story.chain[1].copies).toHaveLength(1)
    story.heal()
  })
})
