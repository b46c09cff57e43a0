import path from 'node:path'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { describe, expect, it, vi } from 'vitest'
import type { Feed } from '#cluster/replication/messages.js'
import { measured } from '../../../core/test/support/measured.js'
import { DIRECTORY, MARK_FILE, PartitionStory, type StoryNode, submitOne } from './partition-story.js'

/** Copies of one partition, of which node 1 has the first lease. Nothing happens to them but what a test does. */
const copiesOn = (nodes: number, copies = nodes): PartitionStory =>
  new PartitionStory(1, { nodes, copies, copiesWanted: Math.min(nodes, 3), isQuiet: true })

/** What is in use, without what is garbage. */
function heapBytes(): number {
  setFlagsFromString('--expose-gc')
  runInNewContext('gc')()
  return process.memoryUsage().heapUsed
}

/** Records in a lease, before the next copy in turn gets one. */
const LEASE_RECORDS = 20

describe('The holder of a lease', () => {
  it('acknowledges nothing that its own disk has not, and gives the lease up if the disk hangs', () => {
    const story = copiesOn(3)
    story.nodes[0].isStuck = true
    const isAcknowledged = story.put()
    story.pass(800)
    expect(isAcknowledged()).toBe(false)
    story.until('another node goes on', isAcknowledged)
    expect(story.chain.at(-1)!.holder).not.toBe(1)
    story.heal()
  })

  it('has lost the lease when it has restarted, because others may have what it lost', () => {
    const story = copiesOn(3)
    story.nodes[0].isStuck = true
    story.put(1)
    story.until('the others have the record', () => story.nodes[2].partition!.log.synced === 1)
    story.stop(story.nodes[0], true)
    story.nodes[0].isStuck = false
    story.producers[0].restsUntilMs = Number.POSITIVE_INFINITY
    story.start(story.nodes[0])
    story.until('another record is acknowledged', story.put(2))
    story.producers[0].restsUntilMs = 0
    story.heal()
  })

  it('gives it up when its disk fails', () => {
    const story = copiesOn(3)
    story.fill(3)
    story.nodes[0].disk.rates.set('sync error', 1)
    story.until('another node goes on', story.put())
    expect(story.chain.at(-1)!.holder).not.toBe(1)
    story.heal()
  })

  it('counts no report that answers somebody else', () => {
    const story = copiesOn(3)
    story.fill(3)
    story.isLost = (from) => from === 1
    const isAcknowledged = story.put()
    const late = { type: 'fed', epoch: 1, session: 0, next: 4, synced: 4, committed: 0 } as const
    story.pass(100)
    story.nodes[0].partition!.receive(2, late)
    story.pass(100)
    expect(isAcknowledged()).toBe(false)
    story.heal()
  })

  it('knows which copies have not caught up', () => {
    const story = copiesOn(3)
    const [holder, , late] = story.nodes
    story.fill(3)
    story.until('all have everything', () => holder.partition!.behind.length === 0)
    story.stop(late, false)
    story.fill(3)
    story.isLost = (_from, to, message) => to === 3 && 'batches' in message
    story.start(late)
    story.pass(1000)
    expect(holder.partition!.behind).toEqual([3])
    story.isLost = () => false
    story.until('node 3 has caught up', () => holder.partition!.behind.length === 0)
    expect(late.partition!.log.synced).toBe(6)
  })

  it('remembers a batch once, however often it is sent again', () => {
    const story = copiesOn(3)
    const [holder, ...others] = story.nodes
    story.fill(1)
    for (const node of others) story.stop(node, false)
    story.put()
    const [{ open }] = story.producers
    const repeat = (times: number): number => {
      for (let time = 0; time < times; time++) submitOne(holder.partition!, open[0].batch)
      return heapBytes()
    }
    const before = repeat(1000)
    const { next } = holder.partition!.log
    measured('heap bytes after 50,000 repeats of a batch', repeat(50_000) - before, 1_000_000)
    expect(holder.partition!.log.next).toBe(next)
  })

  it('takes records that are meant for its lease, and no others', () => {
    const story = copiesOn(1)
    story.fill(LEASE_RECORDS)
    story.until('there is another lease', () => story.chain.length === 2)
    story.pass(100)
    const { partition } = story.nodes[0]
    const { open } = story.producers[0]
    story.producers[0].restsUntilMs = Number.POSITIVE_INFINITY
    story.put()
    submitOne(partition!, open[0].batch, { lease: 1 })
    story.pass(100)
    expect(partition!.log.next).toBe(LEASE_RECORDS)
    submitOne(partition!, open[0].batch, { lease: 2 })
    expect(partition!.log.next).toBe(LEASE_RECORDS + 1)
  })
})

describe('A holder that one of the copies cannot hear', () => {
  it.each(['1>2', '2>1'])('goes on with the others, and keeps its lease: %s', (way) => {
    const story = copiesOn(3)
    story.fill(3)
    story.network.oneWay.add(way)
    story.pass(5000)
    story.fill(3)
    expect(story.chain).toHaveLength(1)
    story.heal()
  })
})

describe('A holder that hears no other copy', () => {
  it('loses its lease, though the others hear it', () => {
    const story = copiesOn(3)
    story.fill(3)
    story.network.oneWay.add('2>1').add('3>1')
    story.until('another node goes on', story.put())
    expect(story.chain.at(-1)!.holder).not.toBe(1)
    story.heal()
  })
})

describe('A lease that is full', () => {
  it('takes nothing more, though there is no other one yet', () => {
    const story = copiesOn(3)
    story.wishes = 'late'
    story.fill(LEASE_RECORDS)
    story.pass(200)
    story.put()
    story.pass(200)
    const { open } = story.producers[0]
    for (const { partition } of story.nodes) {
      // Nor does the node that is to have the next one.
      submitOne(partition!, open[0].batch)
      expect(partition!.log.next).toBe(LEASE_RECORDS)
    }
    story.hearWishes()
    story.heal()
  })

  it('goes to the next copy in turn, also where the first wish for it was lost', () => {
    const story = copiesOn(3)
    story.wishes = 'lost'
    story.fill(LEASE_RECORDS)
    story.pass(400)
    story.wishes = 'heard'
    story.until('there is another lease', () => story.chain.length === 2)
    expect(story.chain[1]).toMatchObject({ holder: 2, first: LEASE_RECORDS })
    expect(story.recoveries).toBe(0)
    story.heal()
  })

  it('had twice as many records as a thousand leases before, so that the metadata stays small', () => {
    const story = copiesOn(3)
    while (story.chain.length < 1000) story.chain.push({ ...story.chain[0], number: story.chain.length + 1 })
    story.pass(300)
    story.fill(2 * LEASE_RECORDS - 1)
    story.pass(300)
    expect(story.chain).toHaveLength(1000)
    story.fill(1)
    story.until('there is another lease', () => story.chain.length === 1001)
    story.heal()
  })

  it('goes to a copy that has everything', () => {
    const story = copiesOn(3)
    story.isLost = (_from, to, message) => to === 2 && 'batches' in message
    story.fill(LEASE_RECORDS)
    story.until('there is another lease', () => story.chain.length === 2)
    expect(story.chain[1].holder).toBe(3)
    story.heal()
  })

  it('is given up by a node whose disk fails when it gets it', () => {
    const story = copiesOn(3)
    const [, next] = story.nodes
    story.wishes = 'late'
    story.fill(LEASE_RECORDS)
    story.pass(200)
    for (const fault of ['read error', 'write error'] as const) next.disk.rates.set(fault, 1)
    story.network.cut.add('1-3')
    story.until('node 3 recovers, and the disk of node 2 fails', () => next.partition!.failure !== undefined)
    story.network.cut.clear()
    story.hearWishes()
    expect(story.chain[1].holder).toBe(2)
    story.until('another node goes on', story.put())
    story.heal()
  })

  it('goes to no node that is about to stop', () => {
    const story = copiesOn(3)
    story.nodes[1].isLeaving = true
    story.fill(LEASE_RECORDS - 1)
    // So that the lease ends only when both followers have everything.
    story.nodes[0].isStuck = true
    story.put()
    story.until('there is another lease', () => story.chain.length === 2)
    expect(story.chain[1].holder).toBe(3)
    story.heal()
  })

  it('is given up where it cannot end, so that one copy of two goes on alone', () => {
    const story = copiesOn(2)
    story.stop(story.nodes[1], false)
    const acknowledged = Array.from({ length: LEASE_RECORDS }, () => story.put())
    story.until('node 1 goes on alone', () => acknowledged.every((isAcknowledged) => isAcknowledged()))
    expect(story.chain.at(-1)!.copies).toEqual([1])
    story.heal()
  })
})

describe('A copy that a recovery has fenced', () => {
  /** Node 2 takes node 1 for dead, and recovers with node 3; the metadata hears of that later. Then node 2 dies. */
  function halfRecovered(): PartitionStory {
    const story = copiesOn(3)
    story.isSilentAboutOthers = true
    story.fill(3)
    story.wishes = 'late'
    story.network.cut.add('1-2')
    story.until('node 3 is fenced', () => story.nodes[2].partition!.log.epochFenced === 2)
    story.pass(100)
    story.stop(story.nodes[1], false)
    return story
  }

  it('helps the old holder no more, also after a restart', () => {
    const story = halfRecovered()
    story.stop(story.nodes[2], true)
    story.start(story.nodes[2])
    const isAcknowledged = story.put()
    story.pass(500)
    expect(isAcknowledged()).toBe(false)
    story.hearWishes()
    story.heal()
  })

  it('is the recovering one itself, too', () => {
    const story = halfRecovered()
    story.stop(story.nodes[2], false)
    story.network.cut.clear()
    story.start(story.nodes[1])
    const isAcknowledged = story.put()
    story.pass(100)
    expect(isAcknowledged()).toBe(false)
    story.hearWishes()
    story.heal()
  })

  it('has the old holder give the lease up, so that somebody can write', () => {
    const story = halfRecovered()
    story.wishes = 'heard'
    story.until('a record is acknowledged while node 2 is dead', story.put())
    story.heal()
  })
})

describe('The copies of a lease', () => {
  it('are waited for where there is one alone', () => {
    const story = new PartitionStory(1, { nodes: 3, copies: 1, copiesWanted: 1, isQuiet: true })
    story.fill(3)
    story.stop(story.nodes[0], false)
    story.pass(3000)
    expect(story.chain).toHaveLength(1)
    story.start(story.nodes[0])
    story.until('it goes on', story.put())
    story.heal()
  })

  it('change when a majority of the next ones has everything', () => {
    const story = copiesOn(3)
    story.isLost = (_from, to, message) => to === 2 && 'batches' in message
    story.fill(1)
    story.nodes[2].isRemoved = true
    story.stop(story.nodes[2], false)
    story.pass(500)
    expect(story.chain).toHaveLength(1)
    story.isLost = () => false
    story.until('there is another lease', () => story.chain.length === 2)
    expect(story.chain[1].copies).toEqual([1, 2])
    story.heal()
  })

  it('include a node that is drained until another one has everything', () => {
    const story = copiesOn(4, 3)
    story.fill(3)
    story.isLost = (_from, to, message) => to === 4 && 'batches' in message
    story.nodes[1].isDraining = true
    story.fill(2 * LEASE_RECORDS)
    expect(story.chain.length).toBeGreaterThan(1)
    for (const { copies } of story.chain) expect([...copies].sort()).toEqual([1, 2, 3])
    story.isLost = () => false
    story.until('node 4 has its place', () => !story.chain.at(-1)!.copies.includes(2))
    expect([...story.chain.at(-1)!.copies].sort()).toEqual([1, 3, 4])
    story.heal()
  })

  it('are joined by a node that has everything', () => {
    const story = copiesOn(3, 2)
    story.isLost = (_from, to, message) => to === 3 && 'batches' in message
    story.fill(LEASE_RECORDS)
    story.until('there is another lease', () => story.chain.length > 1)
    expect(story.chain[1].copies).toEqual([1, 2])
    story.isLost = () => false
    story.until('node 3 has a copy', () => story.chain.at(-1)!.copies.includes(3))
    story.heal()
  })
})

describe('A recovery', () => {
  it('keeps what one of the others has, because that may be committed', () => {
    const story = copiesOn(3)
    story.isLost = (_from, to, message) => to === 2 && 'batches' in message
    story.fill(1)
    story.stop(story.nodes[0], false)
    story.isLost = () => false
    story.until('another record is acknowledged', story.put(2))
    story.heal()
  })

  it('gets no lease before its own disk has what stands before that, and leaves it to another if the disk hangs', () => {
    const story = copiesOn(3)
    const [holder, next] = story.nodes
    story.fill(3)
    story.until('node 2 has them on its disk', () => next.partition!.log.synced === 3)
    next.isStuck = true
    story.fill(5)
    story.until('node 2 has written them', () => next.partition!.log.next === 8)
    // Its process ends, and is there again at once.
    story.stop(holder, false)
    story.start(holder)
    story.until('there is another lease', () => story.chain.length === 2)
    const { partition } = story.nodes[story.chain[1].holder - 1]
    story.until('its holder knows', () => partition!.isHolding)
    expect(partition!.committed).toBe(8)
    story.heal()
  })

  it('keeps what the others have when its own disk fails, and it begins again with less', () => {
    const story = copiesOn(3)
    const [holder, next, other] = story.nodes
    story.fill(3)
    story.until('node 2 has them on its disk', () => next.partition!.log.synced === 3)
    next.isStuck = true
    story.fill(5)
    story.until('node 2 has more', () => next.partition!.log.next === 8)
    // Node 3 does not recover by itself.
    other.isDeaf = true
    story.stop(holder, false)
    story.until('node 3 helps node 2', () => other.partition!.log.epochFenced === 2)
    next.disk.coming.set('sync error', 0)
    next.isStuck = false
    story.until('there is another lease', () => story.chain.length === 2)
    expect(story.chain[1].first).toBe(8)
    story.heal()
  })

  it('waits for others while those that are silent are a majority', () => {
    const story = copiesOn(3)
    story.isLost = (_from, to, message) => to === 2 && 'batches' in message
    story.fill(1)
    story.stop(story.nodes[0], false)
    story.stop(story.nodes[2], false)
    story.pass(3000)
    expect(story.chain).toHaveLength(1)
    story.heal()
  })

  it('copies first what a majority lacks', () => {
    const story = copiesOn(3)
    story.isLost = (_from, to, message) => to === 3 && 'batches' in message
    story.fill(1)
    story.stop(story.nodes[0], false)
    story.pass(1000)
    expect(story.chain).toHaveLength(1)
    story.isLost = () => false
    story.until('there is a new lease', () => story.chain.length === 2)
    expect(story.chain[1].copies).toHaveLength(3)
    expect(story.nodes[2].partition!.log.synced).toBe(1)
    story.heal()
  })

  it('names no node that was taken out of the cluster, so that it is not waited for', () => {
    const story = copiesOn(3)
    story.fill(3)
    const [holder, , other] = story.nodes
    other.isRemoved = true
    for (const node of [holder, other]) story.stop(node, false)
    story.start(holder)
    story.until('there is another lease', () => story.chain.length === 2)
    expect(story.chain[1].copies).toEqual([1, 2])
    story.heal()
  })

  it('asks for the lease until it is heard', () => {
    const story = copiesOn(3)
    story.stop(story.nodes[0], false)
    story.wishes = 'lost'
    story.pass(1000)
    story.wishes = 'heard'
    story.until('somebody goes on', story.put())
    story.heal()
  })

  it('gives way to another one, so that one of them ends', () => {
    const story = copiesOn(3)
    story.fill(3)
    story.stop(story.nodes[0], false)
    story.network.cut.add('2-3')
    story.pass(1000)
    expect(story.chain).toHaveLength(1)
    story.network.cut.clear()
    story.pass(200)
    expect(story.chain).toHaveLength(2)
    story.heal()
  })

  it('that another one has overtaken holds nothing, though it gets the lease', () => {
    const story = copiesOn(3)
    story.fill(3)
    // One record that only node 1 has.
    story.isLost = (from, _to, message) => from === 1 && 'batches' in message
    const isAcknowledged = story.put()
    story.until('node 1 has it', () => story.nodes[0].partition!.log.synced === 4)
    story.stop(story.nodes[0], false)
    story.wishes = 'late'
    story.pass(2000)
    story.isLost = () => false
    story.start(story.nodes[0])
    story.until('the others have it', () => story.nodes[1].partition!.log.synced === 4)
    story.hearWishes()
    expect(story.chain[1].first).toBe(3)
    story.until('somebody goes on', isAcknowledged)
    story.heal()
  })

  it('that took a living holder for dead ends with a new lease, though nobody writes', () => {
    const story = copiesOn(3)
    story.fill(3)
    story.pass(300)
    story.stop(story.nodes[2], false)
    story.network.cut.add('1-2')
    story.until('node 2 recovers', () => story.nodes[1].partition!.log.epochFenced === 2)
    story.network.cut.clear()
    story.until('there is a new lease', () => story.chain.length === 2)
    story.heal()
  })

  it('that hears late that it has lost feeds nobody', () => {
    const story = copiesOn(3)
    const [old, next, other] = story.nodes
    story.fill(3)
    story.until('node 2 has them', () => next.partition!.log.synced === 3)
    // One record that only node 1 has, and with which it recovers, though node 2 gets the lease.
    story.isLost = (from, _to, message) => from === 1 && 'batches' in message
    story.put()
    story.until('node 1 has it', () => old.partition!.log.synced === 4)
    story.producers[0].restsUntilMs = Number.POSITIVE_INFINITY
    story.stop(old, false)
    story.wishes = 'late'
    story.pass(2000)
    story.network.cut.add('1-2')
    story.network.cut.add('1-3')
    story.start(old)
    old.isDeaf = true
    story.hearWishes()
    story.until('both know the new lease', () => [next, other].every(({ partition }) => partition!.lease!.number === 2))
    expect(next.partition!.isHolding).toBe(true)
    story.isLost = () => false
    story.network.cut.delete('1-3')
    story.pass(1000)
    expect(other.partition!.log.next).toBe(3)
    story.until('another record has its place', story.put(2))
    story.producers[0].restsUntilMs = 0
    story.heal()
  })
})

/** Node 1 has died with three records that nobody else has, and node 2 holds the next lease, which begins there. */
function staleTail(): PartitionStory {
  const story = copiesOn(3)
  story.fill(3)
  story.isLost = (from, _to, message) => from === 1 && 'batches' in message
  for (let number = 0; number < 3; number++) story.put()
  story.until('node 1 has them', () => story.nodes[0].partition!.log.synced === 6)
  story.stop(story.nodes[0], false)
  story.isLost = () => false
  story.producers[0].restsUntilMs = Number.POSITIVE_INFINITY
  story.until('node 2 holds', () => story.nodes[1].partition!.isHolding)
  return story
}

describe('A copy with the tail of an old lease', () => {
  it('shows nothing of that', () => {
    const story = staleTail()
    for (let number = 0; number < LEASE_RECORDS; number++) story.until('a record is acknowledged', story.put(2))
    story.until('there is another lease', () => story.chain.length === 3)
    story.isLost = (_from, to) => to === 1
    story.start(story.nodes[0])
    expect(story.nodes[0].partition!.committed).toBe(3)
    story.producers[0].restsUntilMs = 0
    story.heal()
  })

  it('cuts it off, also where its disk fails meanwhile, and then its power', () => {
    const story = staleTail()
    const [old] = story.nodes
    // The system writes back by itself what nobody syncs.
    old.disk.calmly(() => {
      old.disk.open(MARK_FILE, 'write').sync()
      old.disk.syncDirectory(path.dirname(MARK_FILE))
    })
    story.start(old)
    old.disk.coming.set('sync error', 0)
    story.until('the tail is gone', () => old.partition!.failure === undefined && old.partition!.log.next === 3)
    expect(old.disk.coming.size).toBe(0)
    story.stop(old, true)
    story.start(old)
    expect(old.partition!.failure).toBeUndefined()
    story.producers[0].restsUntilMs = 0
    story.heal()
  })

  it('does not bring it back when it recovers', () => {
    const story = staleTail()
    story.stop(story.nodes[1], false)
    story.isLost = (from) => from === 3
    story.pass(50)
    story.start(story.nodes[0])
    story.until('node 1 recovers', () => story.nodes[0].partition!.log.epochFenced === 3)
    expect(story.nodes[0].partition!.log.next).toBe(3)
    story.producers[0].restsUntilMs = 0
    story.heal()
  })

  it('waits until it has heard of the leases of others', () => {
    const story = staleTail()
    story.until('a record is acknowledged', story.put(2))
    for (const node of story.nodes) story.stop(node, false)
    for (const node of story.nodes) {
      node.isDeaf = true
      story.start(node, { leasesKnown: 1 })
    }
    story.pass(2000)
    story.producers[0].restsUntilMs = 0
    story.heal()
  })
})

describe('A copy', () => {
  it('asks again for what was lost', () => {
    const story = copiesOn(3)
    const [, copy] = story.nodes
    let lost = 0
    story.isLost = (_from, to, message) => to === 2 && 'batches' in message && lost++ === 0
    story.fill(3)
    story.until('node 2 has everything', () => copy.partition!.log.next === 3)
    expect(story.chain).toHaveLength(1)
    story.heal()
  })

  it('cuts nothing of leases that its node has not heard of yet', () => {
    const story = copiesOn(3)
    story.fill(LEASE_RECORDS)
    story.until('another node holds', () => story.nodes[1].partition!.isHolding)
    story.fill(3)
    for (const node of story.nodes) story.stop(node, false)
    for (const node of story.nodes) {
      node.isDeaf = true
      story.start(node, { leasesKnown: 1 })
    }
    story.pass(2000)
    for (const { partition } of story.nodes) expect(partition!.log.next).toBe(LEASE_RECORDS + 3)
    story.heal()
  })

  it('that begins anew in the same life of its node does not go on in its lease', () => {
    const story = copiesOn(3)
    const [holder] = story.nodes
    story.stop(holder, false)
    story.start(holder, { isSameLife: true })
    expect(holder.partition!.isHolding).toBe(false)
    story.until('somebody goes on', story.put())
    expect(story.chain).toHaveLength(2)
    story.heal()
  })

  it('takes no damaged batch, and asks for it again', () => {
    const story = copiesOn(3)
    const [, copy] = story.nodes
    const lost: Feed[] = []
    story.isLost = (_from, to, message) => to === 2 && 'batches' in message && lost.push(message) > 0
    story.fill(1)
    const batches = lost[0].batches!.slice()
    batches[batches.length - 1] ^= 1
    copy.partition!.receive(1, { ...lost[0], batches })
    expect(copy.partition!.log.next).toBe(0)
    story.isLost = () => false
    story.until('node 2 has the record', () => copy.partition!.log.next === 1)
    story.heal()
  })

  it('keeps the beginning of its log where only the files of the holder have lost theirs', () => {
    const story = new PartitionStory(1, { nodes: 3, copies: 3, isQuiet: true })
    story.fill(10)
    story.nodes[0].partition!.log.forget(8)
    story.fill(1)
    story.until('node 2 has the record', () => story.nodes[1].partition!.log.next === 11)
    expect(story.nodes.map(({ partition }) => partition!.log.first)).toEqual([8, 0, 0])
    story.heal()
  })
})

describe('A copy whose files are damaged', () => {
  const SEGMENT = '00000000000000000000.log'
  const keptAt = ({ disk }: StoryNode): string[] => disk.list(DIRECTORY).filter((name) => name.includes('.damaged-'))

  it('is fetched anew, and what was there is kept beside', () => {
    const story = copiesOn(3)
    const [, copy] = story.nodes
    story.fill(5)
    story.pass(300)
    story.stop(copy, false)
    story.damage(copy, SEGMENT)
    story.start(copy)
    story.until('it has everything', () => copy.partition!.log.synced === 5)
    expect(keptAt(copy)).toHaveLength(1)
    story.heal()
  })

  it('sends readers to others from then on, and is fetched anew with the next record', () => {
    const story = copiesOn(3)
    const [, copy] = story.nodes
    story.fill(5)
    story.pass(300)
    story.damage(copy, SEGMENT)
    expect(copy.partition!.read(0, 1000)).toBeUndefined()
    story.fill(1)
    story.until('it has everything', () => copy.partition!.log.synced === 6)
    expect(copy.partition!.read(0, 1000)).toMatchObject({ first: 0 })
    story.heal()
  })

  it('gives the lease up when it cannot feed the others', () => {
    const story = copiesOn(3)
    const [holder, , late] = story.nodes
    story.stop(late, false)
    story.fill(5)
    story.damage(holder, SEGMENT)
    story.start(late)
    story.until('another one feeds it', () => keptAt(holder).length > 0)
    story.until('all have everything', () => story.nodes.every(({ partition }) => partition!.log.synced === 5))
    story.heal()
  })

  it('and that is the only one goes on, though others cannot join', () => {
    const story = new PartitionStory(1, { nodes: 2, copies: 1, copiesWanted: 2, isQuiet: true })
    const [holder, late] = story.nodes
    story.stop(late, false)
    // So many that the first segment is not read by the next start.
    story.fill(300)
    story.damage(holder, SEGMENT)
    story.start(late)
    story.pass(1000)
    const begin = story.time.nowMs()
    story.fill(5)
    expect(story.time.nowMs() - begin).toBeLessThan(1000)
    expect(holder.partition!.read(0, 1000)).toMatchObject({
      code: 'SEGMENT_CORRUPT',
      message: expect.stringContaining(SEGMENT),
    })
    expect(holder.partition!.isHolding).toBe(true)
    expect(holder.partition!.unreadable).toMatchObject({ code: 'SEGMENT_CORRUPT' })
  })

  it.each([
    [0, 9, 10],
    [200, 2, 2],
  ])('is tried again the more rarely, the longer its files take to open: %i ms', (openingMs, least, most) => {
    const story = copiesOn(1)
    const [only] = story.nodes
    story.fill(3)
    story.stop(only, false)
    story.damage(only, SEGMENT)
    story.start(only)
    const { log } = only.partition!
    Object.defineProperty(log, 'openingMs', { get: () => openingMs, set() {} })
    const repairs = vi.spyOn(log, 'repair')
    story.pass(10_000)
    expect(repairs.mock.calls.length).toBeGreaterThanOrEqual(least)
    expect(repairs.mock.calls.length).toBeLessThanOrEqual(most)
  })

  it('is silent until it has again what it had acknowledged', () => {
    const story = copiesOn(3)
    const [holder, copy] = story.nodes
    story.isLost = (_from, to, message) => to === 3 && 'batches' in message
    story.fill(5)
    story.stop(copy, false)
    story.damage(copy, SEGMENT)
    story.isLost = (_from, _to, message) => 'batches' in message
    story.start(copy)
    story.until('the files are put aside', () => keptAt(copy).length > 0)
    story.stop(holder, false)
    story.pass(3000)
    expect(story.chain).toHaveLength(1)
    story.heal()
  })

  it('is noticed by what is missing at its end, and is silent as well', () => {
    const story = copiesOn(3)
    const [holder, copy] = story.nodes
    story.isLost = (_from, to, message) => to === 3 && 'batches' in message
    story.fill(5)
    story.stop(copy, false)
    story.loseFiles(copy)
    story.stop(holder, false)
    story.isLost = () => false
    story.start(copy)
    story.pass(3000)
    expect(copy.partition!.failure).toMatchObject({ code: 'SEGMENT_CORRUPT' })
    expect(story.chain).toHaveLength(1)
    story.heal()
  })

  it('is silent in the next lease too, though that was given because of what it had', () => {
    const story = copiesOn(3)
    const [holder, copy] = story.nodes
    story.isLost = (_from, to, message) => to === 3 && 'batches' in message
    story.wishes = 'late'
    story.fill(LEASE_RECORDS)
    story.pass(200)
    story.stop(copy, false)
    story.damage(copy, SEGMENT)
    story.isLost = (_from, _to, message) => 'batches' in message
    story.start(copy)
    story.until('the files are put aside', () => keptAt(copy).length > 0)
    story.stop(holder, false)
    story.hearWishes()
    story.pass(3000)
    expect(story.chain).toHaveLength(2)
    story.heal()
  })

  it.each([3, 5])(
    'is not waited for where most copies are like that, and the holder has everything: %i nodes',
    (nodes) => {
      const story = copiesOn(nodes, 3)
      const [, ...others] = story.nodes.slice(0, 3)
      story.fill(8)
      story.until('all have it', () => others.every(({ partition }) => partition!.log.synced === 8))
      for (const node of others) story.stop(node, false)
      for (const node of others) {
        story.loseFiles(node)
        story.start(node)
      }
      story.until('a record is acknowledged', story.put())
      story.until('there are three copies again', () => story.chain.at(-1)!.copies.length === 3)
      story.heal()
    },
  )

  it('is not waited for by a holder that has restarted, either', () => {
    const story = copiesOn(3)
    const [holder, ...others] = story.nodes
    story.fill(8)
    story.until('all have it', () => others.every(({ partition }) => partition!.log.synced === 8))
    for (const node of others) {
      story.stop(node, false)
      story.loseFiles(node)
    }
    story.start(others[0])
    story.until('its files are put aside', () => others[0].partition!.log.epochFenced === 3)
    story.stop(holder, false)
    for (const node of [holder, others[1]]) story.start(node)
    story.until('a record is acknowledged', story.put())
    story.until('there are three copies again', () => story.chain.at(-1)!.copies.length === 3)
    story.heal()
  })

  it('is not waited for by a holder that has restarted, where the other one was taken out of the cluster', () => {
    const story = copiesOn(3)
    const [holder, damaged, removed] = story.nodes
    story.fill(8)
    for (const node of story.nodes) story.stop(node, false)
    removed.isRemoved = true
    story.loseFiles(damaged)
    for (const node of [holder, damaged]) story.start(node)
    story.until('a record is acknowledged', story.put())
    story.until('there are two copies again', () => story.chain.at(-1)!.copies.length === 2)
    story.heal()
  })

  it('is also one that has what the others have lost, and keeps it beside', () => {
    const story = copiesOn(3)
    const [holder, copy] = story.nodes
    story.isLost = (_from, to, message) => to === 3 && 'batches' in message
    story.fill(5)
    for (const node of [holder, copy]) story.stop(node, false)
    story.putBack(copy)
    story.isLost = () => false
    story.start(copy)
    story.until('the others go on without the records', story.put(2))
    story.start(holder)
    expect(holder.partition!.failure).toMatchObject({
      message: expect.stringContaining('records 0 to 4 were acknowledged'),
    })
    story.until('node 1 follows them', () => holder.partition!.log.synced === 1)
    // Once, and with its index if it was sealed.
    expect(keptAt(holder).filter((name) => name.includes('.log.'))).toEqual([expect.stringContaining(SEGMENT)])
  })

  it('stays as it is while nobody has the records', () => {
    const story = copiesOn(3)
    story.fill(5)
    story.pass(300)
    for (const node of story.nodes) story.stop(node, false)
    for (const node of story.nodes) {
      story.damage(node, SEGMENT)
      story.start(node)
    }
    story.pass(3000)
    for (const node of story.nodes) {
      expect(node.partition!.failure).toMatchObject({ code: 'SEGMENT_CORRUPT' })
      expect(keptAt(node)).toEqual([])
    }
  })
})
