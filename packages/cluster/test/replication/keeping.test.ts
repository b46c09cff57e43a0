import { encodeBatch, NAMED_PRODUCER_ID_MIN, stampBatch, type TopicRequest } from '@walrus-log/core'
import { describe, expect, it } from 'vitest'
import { NAMELESS_MS } from '#cluster/replication/maintenance/maintenance.js'
import { DIRECTORY, PartitionStory, type StoryNode, submitOne } from './partition-story.js'

const COMPACTED = { cleanup: 'compact', deleteGraceMs: 0 } as const

function storyOf(settings: TopicRequest = {}, nodes = 3): PartitionStory {
  return new PartitionStory(1, { nodes, copies: nodes, isQuiet: true, settings: { segmentBytes: 4096, ...settings } })
}

/** In batches of two records, of which some 25 fill a segment. */
function fill(story: PartitionStory, records: number, producer = 1): void {
  for (let left = records; left > 1; left -= 2) story.producers[producer - 1].make(2)
  story.until('all is acknowledged', () => story.producers[producer - 1].open.length === 0)
}

const segmentsOf = ({ disk }: StoryNode): string[] => disk.list(DIRECTORY).filter((name) => name.endsWith('.log'))

describe('A copy that was away', () => {
  it('while the beginning of the log was forgotten begins where the log does, and knows all producers', () => {
    const story = storyOf()
    const [, , away] = story.nodes
    fill(story, 4, 2)
    story.stop(away, false)
    fill(story, 4, 2)
    fill(story, 200)
    story.trim(190)
    story.until('the holder has forgotten them', () =>
      story.nodes.every(({ partition }) => (partition?.log.first ?? 190) === 190),
    )
    story.start(away)
    story.until('it has the rest', () => away.partition!.log.first === 190)
    expect(segmentsOf(away).length).toBeLessThan(3)
    expect(away.partition!.log.producers.lastSequence(story.producers[1].id)).toBe(7)
    story.heal()
  })

  it('while records were compacted goes on in the middle of what is left of them', () => {
    const story = storyOf({ cleanup: 'compact' })
    const [, , away] = story.nodes
    fill(story, 10)
    story.pass(300)
    story.stop(away, false)
    fill(story, 300)
    story.pass(2000)
    story.start(away)
    story.until('it has the rest', () => away.partition!.log.synced === 310)
    expect(away.partition!.log.counted.records).toBe(300)
    story.heal()
  })

  it('while tombstones were removed does not keep the records that they have deleted', () => {
    const story = storyOf(COMPACTED)
    const [, , away] = story.nodes
    fill(story, 56)
    story.pass(300)
    story.stop(away, false)
    fill(story, 300)
    story.until('tombstones may go', () => story.nodes.every(({ partition }) => (partition?.log.purged ?? 60) >= 60))
    story.pass(2000)
    story.start(away)
    story.heal()
  })
})

describe('A trim', () => {
  it('gives room to a copy whose disk is full, and whose node therefore hears nothing of the metadata', () => {
    const story = storyOf()
    const [, , full] = story.nodes
    fill(story, 200)
    story.pass(1000)
    const before = segmentsOf(full)
    full.disk.bytesFree = 0
    full.isDeaf = true
    fill(story, 60)
    story.trim(190)
    story.until('its first segments are gone', () => !segmentsOf(full).includes(before[1]))
    story.heal()
  })

  it('beyond the end of the one copy that an operator goes on with gives no offset twice', () => {
    const story = storyOf()
    const [holder, other, last] = story.nodes
    fill(story, 10)
    story.pass(300)
    story.stop(last, false)
    // The first lease is not full yet.
    fill(story, 8, 2)
    story.trim(15)
    for (const node of [holder, other]) story.stop(node, false)
    story.told.length = 15
    story.start(last)
    story.chain.push({ number: 2, holder: 3, generation: last.generation, first: 15, copies: [3] })
    story.until('it holds a lease', () => last.partition!.isHolding)
    story.fill(1)
    expect(story.told.slice(15)).toEqual(['1:10'])
  })
})

describe('A producer without a name', () => {
  const producer = NAMED_PRODUCER_ID_MIN + 99
  function batchOf(sequenceFirst: number): Uint8Array {
    const origin = { producerId: producer, producerEpoch: 0, sequenceFirst, timestampMs: 1 }
    const { region, length } = encodeBatch([{ value: Buffer.from('x') }], origin)
    stampBatch(region, 0, { baseOffset: 0, acknowledgedOffset: 0, leaseEpoch: 0, segmentId: 0 })
    return region.u8.slice(0, length)
  }

  it('is forgotten after some hours, unlike one with a name, and may come back', () => {
    const story = storyOf({}, 1)
    fill(story, 2)
    const partition = story.nodes[0].partition!
    const known = (): number[] =>
      [producer, story.producers[0].id].map((id) => partition.log.producers.lastSequence(id))
    const passHours = (share: number): void => {
      story.pass(100)
      story.time.skip(share * NAMELESS_MS)
      story.pass(100)
    }
    submitOne(partition, batchOf(0))
    passHours(0.5)
    passHours(0.9)
    expect(known()).toEqual([0, 1])
    passHours(0.2)
    expect(known()).toEqual([-1, 1])
    // The batch before it may have been lost on its way.
    submitOne(partition, batchOf(2))
    expect(known()).toEqual([-1, 1])
    submitOne(partition, batchOf(1), { isFirst: true })
    expect(known()).toEqual([1, 1])
  })
})
