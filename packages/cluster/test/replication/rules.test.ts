import path from 'node:path'
import { describe, expect, it, vi } from 'vitest'
import type { Replicate } from '#cluster/replication/messages.js'
import { collectGarbage } from '../../../core/test/support/collect-garbage.js'
import { measured } from '../../../core/test/support/measured.js'
import { DIRECTORY, MARK_FILE, PartitionStory, type StoryNode, submitOne } from './partition-story.js'

/** Replicas of one partition without random faults. Node 1 holds the first lease. */
const replicasOn = (nodes: number, copies = nodes): PartitionStory =>
  new PartitionStory(1, { nodes, copies, copiesWanted: Math.min(nodes, 3), isQuiet: true })

/** The heap size after a garbage collection. */
function heapBytes(): number {
  collectGarbage()
  return process.memoryUsage().heapUsed
}

/** The number of records after which the lease rotates to the next replica. */
const LEASE_RECORDS = 20

describe('A partition leader', () => {
  it('acknowledges only records on its own disk, and gives up the lease if the disk hangs', () => {
    const story = replicasOn(3)
    story.nodes[0].isStuck = true
    const isAcknowledged = story.put()
    story.pass(800)
    expect(isAcknowledged()).toBe(false)
    story.until('another node takes over', isAcknowledged)
    expect(story.chain.at(-1)!.holder).not.toBe(1)
    story.heal()
  })

  it('loses its lease when it restarts, because followers may have records that it lost', () => {
    const story = replicasOn(3)
    story.nodes[0].isStuck = true
    story.put(1)
    story.until('the others have the record', () => story.nodes[2].partition!.log.synced === 1)
    story.stop(story.nodes[0], true)
    story.nodes[0].isStuck = false
    story.producers[0].pausedUntilMs = Number.POSITIVE_INFINITY
    story.start(story.nodes[0])
    story.until('another record is acknowledged', story.put(2))
    story.producers[0].pausedUntilMs = 0
    story.heal()
  })

  it('gives up the lease when its disk fails', () => {
    const story = replicasOn(3)
    story.fill(3)
    story.nodes[0].disk.rates.set('sync error', 1)
    story.until('another node takes over', story.put())
    expect(story.chain.at(-1)!.holder).not.toBe(1)
    story.heal()
  })

  it("ignores a follower's report from another session", () => {
    const story = replicasOn(3)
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

  it('knows which replicas have not caught up', () => {
    const story = replicasOn(3)
    const [leader, , late] = story.nodes
    story.fill(3)
    story.until('all replicas have caught up', () => leader.partition!.behind.length === 0)
    story.stop(late, false)
    story.fill(3)
    story.isLost = (_from, to, message) => to === 3 && 'batches' in message
    story.start(late)
    story.pass(1000)
    expect(leader.partition!.behind).toEqual([3])
    story.isLost = () => false
    story.until('node 3 has caught up', () => leader.partition!.behind.length === 0)
    expect(late.partition!.log.synced).toBe(6)
  })

  it('takes a restarted replica for behind until it has replied, because it may have lost its files', () => {
    const story = replicasOn(3)
    const [leader, , late] = story.nodes
    story.fill(3)
    story.until(
      'all replicas have caught up',
      () => leader.partition!.behind.length === 0 && late.partition!.log.synced === 3,
    )
    story.pass(1000)
    story.stop(late, false)
    story.start(late)
    const { nodes } = leader.partition!
    leader.partition!.setNodes(new Map([...nodes, [3, { ...nodes.get(3)!, generation: late.generation }]]))
    expect(leader.partition!.behind).toEqual([3])
    story.until('node 3 has caught up', () => leader.partition!.behind.length === 0)
  })

  it('tracks a batch once, however often it is resent', () => {
    const story = replicasOn(3)
    const [leader, ...others] = story.nodes
    story.fill(1)
    for (const node of others) story.stop(node, false)
    story.put()
    const [{ open }] = story.producers
    const repeat = (times: number): number => {
      for (let time = 0; time < times; time++) submitOne(leader.partition!, open[0].batch)
      return heapBytes()
    }
    const before = repeat(1000)
    const { next } = leader.partition!.log
    measured('heap bytes after 50,000 repeats of a batch', repeat(50_000) - before, 1_000_000)
    expect(leader.partition!.log.next).toBe(next)
  })

  it('accepts only records that are addressed to its lease', () => {
    const story = replicasOn(1)
    story.fill(LEASE_RECORDS)
    story.until('there is another lease', () => story.chain.length === 2)
    story.pass(100)
    const { partition } = story.nodes[0]
    const { open } = story.producers[0]
    story.producers[0].pausedUntilMs = Number.POSITIVE_INFINITY
    story.put()
    submitOne(partition!, open[0].batch, { lease: 1 })
    story.pass(100)
    expect(partition!.log.next).toBe(LEASE_RECORDS)
    submitOne(partition!, open[0].batch, { lease: 2 })
    expect(partition!.log.next).toBe(LEASE_RECORDS + 1)
  })
})

describe('A leader with a broken link to one follower', () => {
  it.each(['1>2', '2>1'])('continues with the other follower, and keeps its lease (broken direction: %s)', (way) => {
    const story = replicasOn(3)
    story.fill(3)
    story.network.oneWay.add(way)
    story.pass(5000)
    story.fill(3)
    expect(story.chain).toHaveLength(1)
    story.heal()
  })
})

describe('A leader that hears from no follower', () => {
  it('loses its lease, even though the followers still receive its messages', () => {
    const story = replicasOn(3)
    story.fill(3)
    story.network.oneWay.add('2>1').add('3>1')
    story.until('another node takes over', story.put())
    expect(story.chain.at(-1)!.holder).not.toBe(1)
    story.heal()
  })
})

describe('A full lease', () => {
  it('accepts no more records, even before the next lease exists', () => {
    const story = replicasOn(3)
    story.proposals = 'late'
    story.fill(LEASE_RECORDS)
    story.pass(200)
    story.put()
    story.pass(200)
    const { open } = story.producers[0]
    for (const { partition } of story.nodes) {
      // No node accepts the extra records yet, not even the next leader.
      submitOne(partition!, open[0].batch)
      expect(partition!.log.next).toBe(LEASE_RECORDS)
    }
    story.deliverProposals()
    story.heal()
  })

  it('rotates to the next replica, even if the first proposal was lost', () => {
    const story = replicasOn(3)
    story.proposals = 'lost'
    story.fill(LEASE_RECORDS)
    story.pass(400)
    story.proposals = 'delivered'
    story.until('there is another lease', () => story.chain.length === 2)
    expect(story.chain[1]).toMatchObject({ holder: 2, first: LEASE_RECORDS })
    expect(story.recoveries).toBe(0)
    story.heal()
  })

  it('allows twice as many records once a partition has had a thousand leases, so that the metadata stays small', () => {
    const story = replicasOn(3)
    while (story.chain.length < 1000) story.chain.push({ ...story.chain[0], number: story.chain.length + 1 })
    story.pass(300)
    story.fill(2 * LEASE_RECORDS - 1)
    story.pass(300)
    expect(story.chain).toHaveLength(1000)
    story.fill(1)
    story.until('there is another lease', () => story.chain.length === 1001)
    story.heal()
  })

  it('rotates to a replica that has caught up', () => {
    const story = replicasOn(3)
    story.isLost = (_from, to, message) => to === 2 && 'batches' in message
    story.fill(LEASE_RECORDS)
    story.until('there is another lease', () => story.chain.length === 2)
    expect(story.chain[1].holder).toBe(3)
    story.heal()
  })

  it("moves on to a third node if the successor's disk fails during the takeover", () => {
    const story = replicasOn(3)
    const [, next] = story.nodes
    story.proposals = 'late'
    story.fill(LEASE_RECORDS)
    story.pass(200)
    for (const fault of ['read error', 'write error'] as const) next.disk.rates.set(fault, 1)
    story.network.cut.add('1-3')
    story.until('node 3 starts a failover, and the disk of node 2 fails', () => next.partition!.failure !== undefined)
    story.network.cut.clear()
    story.deliverProposals()
    expect(story.chain[1].holder).toBe(2)
    story.until('another node takes over', story.put())
    story.heal()
  })

  it('does not rotate to a node that is stopping', () => {
    const story = replicasOn(3)
    story.nodes[1].isLeaving = true
    story.fill(LEASE_RECORDS - 1)
    // Delay the end of the lease until both followers have caught up.
    story.nodes[0].isStuck = true
    story.put()
    story.until('there is another lease', () => story.chain.length === 2)
    expect(story.chain[1].holder).toBe(3)
    story.heal()
  })

  it('is given up if it cannot end normally because one of two replicas is down, so that the other continues alone', () => {
    const story = replicasOn(2)
    story.stop(story.nodes[1], false)
    const acknowledged = Array.from({ length: LEASE_RECORDS }, () => story.put())
    story.until('node 1 continues alone', () => acknowledged.every((isAcknowledged) => isAcknowledged()))
    expect(story.chain.at(-1)!.copies).toEqual([1])
    story.heal()
  })
})

describe('A replica fenced by a failover', () => {
  /** Node 2 considers node 1 dead and starts a failover with node 3, but its proposal is delayed. Then node 2 dies. */
  function halfFailedOver(): PartitionStory {
    const story = replicasOn(3)
    story.isSilentAboutOthers = true
    story.fill(3)
    story.proposals = 'late'
    story.network.cut.add('1-2')
    story.until('node 3 is fenced', () => story.nodes[2].partition!.log.epochFenced === 2)
    story.pass(100)
    story.stop(story.nodes[1], false)
    return story
  }

  it('no longer acknowledges records for the old leader, even after a restart', () => {
    const story = halfFailedOver()
    story.stop(story.nodes[2], true)
    story.start(story.nodes[2])
    const isAcknowledged = story.put()
    story.pass(500)
    expect(isAcknowledged()).toBe(false)
    story.deliverProposals()
    story.heal()
  })

  it('stays fenced after a restart if it started the failover itself', () => {
    const story = halfFailedOver()
    story.stop(story.nodes[2], false)
    story.network.cut.clear()
    story.start(story.nodes[1])
    const isAcknowledged = story.put()
    story.pass(100)
    expect(isAcknowledged()).toBe(false)
    story.deliverProposals()
    story.heal()
  })

  it('makes the old leader give up the lease, so that writes can resume', () => {
    const story = halfFailedOver()
    story.proposals = 'delivered'
    story.until('a record is acknowledged while node 2 is dead', story.put())
    story.heal()
  })
})

describe('The replica set of a lease', () => {
  it('stays unchanged while its only replica is down', () => {
    const story = new PartitionStory(1, { nodes: 3, copies: 1, copiesWanted: 1, isQuiet: true })
    story.fill(3)
    story.stop(story.nodes[0], false)
    story.pass(3000)
    expect(story.chain).toHaveLength(1)
    story.start(story.nodes[0])
    story.until('writes resume', story.put())
    story.heal()
  })

  it('changes only once a majority of the new set has caught up', () => {
    const story = replicasOn(3)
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

  it('keeps a draining node until its replacement has caught up', () => {
    const story = replicasOn(4, 3)
    story.fill(3)
    story.isLost = (_from, to, message) => to === 4 && 'batches' in message
    story.nodes[1].isDraining = true
    story.fill(2 * LEASE_RECORDS)
    expect(story.chain.length).toBeGreaterThan(1)
    for (const { copies } of story.chain) expect([...copies].sort()).toEqual([1, 2, 3])
    story.isLost = () => false
    story.until('node 4 has replaced node 2', () => !story.chain.at(-1)!.copies.includes(2))
    expect([...story.chain.at(-1)!.copies].sort()).toEqual([1, 3, 4])
    story.heal()
  })

  it('gains a node only once that node has caught up', () => {
    const story = replicasOn(3, 2)
    story.isLost = (_from, to, message) => to === 3 && 'batches' in message
    story.fill(LEASE_RECORDS)
    story.until('there is another lease', () => story.chain.length > 1)
    expect(story.chain[1].copies).toEqual([1, 2])
    story.isLost = () => false
    story.until('node 3 has a replica', () => story.chain.at(-1)!.copies.includes(3))
    story.heal()
  })
})

describe('A failover', () => {
  it('does not yield to a competing failover with the same records on a node with a higher id', () => {
    const story = replicasOn(3)
    story.fill(3)
    story.until('all have the records', () => story.nodes.every(({ partition }) => partition!.log.synced === 3))
    story.stop(story.nodes[0], false)
    const competing = new Set<number>()
    story.isLost = (from, _to, message) => {
      if (message.type === 'feed') competing.add(from)
      return true
    }
    story.until('both replicas run a failover', () => competing.has(2) && competing.has(3))
    const sentByLower = new Set<string>()
    story.isLost = (from, _to, message) => {
      if (from === 2) sentByLower.add(message.type)
      return from === 2
    }
    story.pass(500)
    expect([...sentByLower]).toEqual(['feed'])
    story.isLost = () => false
    story.until('a record is acknowledged', story.put())
    story.heal()
  })

  it('keeps records that only another replica has, because they may be committed', () => {
    const story = replicasOn(3)
    story.isLost = (_from, to, message) => to === 2 && 'batches' in message
    story.fill(1)
    story.stop(story.nodes[0], false)
    story.isLost = () => false
    story.until('another record is acknowledged', story.put(2))
    story.heal()
  })

  it("takes the lease only once all earlier records are on the candidate's disk, and yields if that disk hangs", () => {
    const story = replicasOn(3)
    const [leader, next] = story.nodes
    story.fill(3)
    story.until('node 2 has them on its disk', () => next.partition!.log.synced === 3)
    next.isStuck = true
    story.fill(5)
    story.until('node 2 has written them', () => next.partition!.log.next === 8)
    // The leader's process dies and restarts at once.
    story.stop(leader, false)
    story.start(leader)
    story.until('there is another lease', () => story.chain.length === 2)
    const { partition } = story.nodes[story.chain[1].holder - 1]
    story.until('the new leader has taken over', () => partition!.isLeader)
    expect(partition!.committed).toBe(8)
    story.heal()
  })

  it("keeps the other replicas' records if the candidate's disk fails and its log reopens with fewer records", () => {
    const story = replicasOn(3)
    const [leader, next, other] = story.nodes
    story.fill(3)
    story.until('node 2 has them on its disk', () => next.partition!.log.synced === 3)
    next.isStuck = true
    story.fill(5)
    story.until('node 2 has more', () => next.partition!.log.next === 8)
    // Prevent node 3 from starting its own failover.
    other.isDeaf = true
    story.stop(leader, false)
    story.until('node 2 has fenced node 3', () => other.partition!.log.epochFenced === 2)
    next.disk.coming.set('sync error', 0)
    next.isStuck = false
    story.until('there is another lease', () => story.chain.length === 2)
    expect(story.chain[1].first).toBe(8)
    story.heal()
  })

  it('does not continue with a single replica while another replica that has replied still lacks records', () => {
    const story = replicasOn(3)
    story.isLost = (_from, to, message) => to === 3 && 'batches' in message
    story.fill(3)
    story.stop(story.nodes[0], false)
    story.pass(3000)
    expect(story.chain).toHaveLength(1)
    story.isLost = () => false
    story.until('there is another lease', () => story.chain.length === 2)
    expect(story.chain[1]).toMatchObject({ first: 3, copies: [1, 2, 3] })
    story.heal()
  })

  it('waits while a majority of the replicas is silent', () => {
    const story = replicasOn(3)
    story.isLost = (_from, to, message) => to === 2 && 'batches' in message
    story.fill(1)
    story.stop(story.nodes[0], false)
    story.stop(story.nodes[2], false)
    story.pass(3000)
    expect(story.chain).toHaveLength(1)
    story.heal()
  })

  it('first replicates the records that a majority lacks', () => {
    const story = replicasOn(3)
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

  it('omits removed nodes from the new lease, so that no write waits for them', () => {
    const story = replicasOn(3)
    story.fill(3)
    const [leader, , other] = story.nodes
    other.isRemoved = true
    for (const node of [leader, other]) story.stop(node, false)
    story.start(leader)
    story.until('there is another lease', () => story.chain.length === 2)
    expect(story.chain[1].copies).toEqual([1, 2])
    story.heal()
  })

  it('repeats its lease proposal until the proposal gets through', () => {
    const story = replicasOn(3)
    story.stop(story.nodes[0], false)
    story.proposals = 'lost'
    story.pass(1000)
    story.proposals = 'delivered'
    story.until('writes resume', story.put())
    story.heal()
  })

  it('yields to a competing failover, so that one of them completes', () => {
    const story = replicasOn(3)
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

  it('that was overtaken by another failover does not make its candidate the leader, even if its lease proposal is accepted', () => {
    const story = replicasOn(3)
    story.fill(3)
    // One record that only node 1 has.
    story.isLost = (from, _to, message) => from === 1 && 'batches' in message
    const isAcknowledged = story.put()
    story.until('node 1 has it', () => story.nodes[0].partition!.log.synced === 4)
    story.stop(story.nodes[0], false)
    story.proposals = 'late'
    story.pass(2000)
    story.isLost = () => false
    story.start(story.nodes[0])
    story.until('the others have it', () => story.nodes[1].partition!.log.synced === 4)
    story.deliverProposals()
    expect(story.chain[1].first).toBe(3)
    story.until('writes resume', isAcknowledged)
    story.heal()
  })

  it('that was started by mistake while the leader was alive still ends with a new lease, even if there are no writes', () => {
    const story = replicasOn(3)
    story.fill(3)
    story.pass(300)
    story.stop(story.nodes[2], false)
    story.network.cut.add('1-2')
    story.until('node 2 starts a failover', () => story.nodes[1].partition!.log.epochFenced === 2)
    story.network.cut.clear()
    story.until('there is a new lease', () => story.chain.length === 2)
    story.heal()
  })

  it("does not replicate the candidate's records if it learns late that another node has won", () => {
    const story = replicasOn(3)
    const [old, next, other] = story.nodes
    story.fill(3)
    story.until('node 2 has them', () => next.partition!.log.synced === 3)
    // Only node 1 has this record. Node 1 starts a failover, but node 2 gets the lease.
    story.isLost = (from, _to, message) => from === 1 && 'batches' in message
    story.put()
    story.until('node 1 has it', () => old.partition!.log.synced === 4)
    story.producers[0].pausedUntilMs = Number.POSITIVE_INFINITY
    story.stop(old, false)
    story.proposals = 'late'
    story.pass(2000)
    story.network.cut.add('1-2')
    story.network.cut.add('1-3')
    story.start(old)
    old.isDeaf = true
    story.deliverProposals()
    story.until('both know the new lease', () => [next, other].every(({ partition }) => partition!.lease!.number === 2))
    expect(next.partition!.isLeader).toBe(true)
    story.isLost = () => false
    story.network.cut.delete('1-3')
    story.pass(1000)
    expect(other.partition!.log.next).toBe(3)
    story.until('another record is acknowledged', story.put(2))
    story.producers[0].pausedUntilMs = 0
    story.heal()
  })
})

/** Node 1 has died with three unreplicated records. Node 2 holds the next lease, which begins at the first of those offsets. */
function staleTail(): PartitionStory {
  const story = replicasOn(3)
  story.fill(3)
  story.isLost = (from, _to, message) => from === 1 && 'batches' in message
  for (let number = 0; number < 3; number++) story.put()
  story.until('node 1 has them', () => story.nodes[0].partition!.log.synced === 6)
  story.stop(story.nodes[0], false)
  story.isLost = () => false
  story.producers[0].pausedUntilMs = Number.POSITIVE_INFINITY
  story.until('node 2 leads', () => story.nodes[1].partition!.isLeader)
  return story
}

describe('A replica with the uncommitted tail of an old lease', () => {
  it('does not report the tail as committed', () => {
    const story = staleTail()
    for (let number = 0; number < LEASE_RECORDS; number++) story.until('a record is acknowledged', story.put(2))
    story.until('there is another lease', () => story.chain.length === 3)
    story.isLost = (_from, to) => to === 1
    story.start(story.nodes[0])
    expect(story.nodes[0].partition!.committed).toBe(3)
    story.producers[0].pausedUntilMs = 0
    story.heal()
  })

  it('truncates the tail, even if a sync fails during the truncation and the power fails afterwards', () => {
    const story = staleTail()
    const [old] = story.nodes
    // Imitate the kernel's background write-back of unsynced data.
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
    story.producers[0].pausedUntilMs = 0
    story.heal()
  })

  it('does not bring the tail back when it starts a failover', () => {
    const story = staleTail()
    story.stop(story.nodes[1], false)
    story.isLost = (from) => from === 3
    story.pass(50)
    story.start(story.nodes[0])
    story.until('node 1 starts a failover', () => story.nodes[0].partition!.log.epochFenced === 3)
    expect(story.nodes[0].partition!.log.next).toBe(3)
    story.producers[0].pausedUntilMs = 0
    story.heal()
  })

  it('waits until it has learned of the newer leases', () => {
    const story = staleTail()
    story.until('a record is acknowledged', story.put(2))
    for (const node of story.nodes) story.stop(node, false)
    for (const node of story.nodes) {
      node.isDeaf = true
      story.start(node, { leasesKnown: 1 })
    }
    story.pass(2000)
    story.producers[0].pausedUntilMs = 0
    story.heal()
  })
})

describe('A replica', () => {
  it('requests lost batches again', () => {
    const story = replicasOn(3)
    const [, follower] = story.nodes
    let lost = 0
    story.isLost = (_from, to, message) => to === 2 && 'batches' in message && lost++ === 0
    story.fill(3)
    story.until('node 2 has caught up', () => follower.partition!.log.next === 3)
    expect(story.chain).toHaveLength(1)
    story.heal()
  })

  it('does not truncate records of leases that its node has not learned of yet', () => {
    const story = replicasOn(3)
    story.fill(LEASE_RECORDS)
    story.until('another node leads', () => story.nodes[1].partition!.isLeader)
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

  it('that restarts within the same process does not resume its lease', () => {
    const story = replicasOn(3)
    const [leader] = story.nodes
    story.stop(leader, false)
    story.start(leader, { isSameProcess: true })
    expect(leader.partition!.isLeader).toBe(false)
    story.until('writes resume', story.put())
    expect(story.chain).toHaveLength(2)
    story.heal()
  })

  it('rejects a corrupt batch, and requests it again', () => {
    const story = replicasOn(3)
    const [, follower] = story.nodes
    const lost: Replicate[] = []
    story.isLost = (_from, to, message) => to === 2 && 'batches' in message && lost.push(message) > 0
    story.fill(1)
    const batches = lost[0].batches!.slice()
    batches[batches.length - 1] ^= 1
    follower.partition!.receive(1, { ...lost[0], batches })
    expect(follower.partition!.log.next).toBe(0)
    story.isLost = () => false
    story.until('node 2 has the record', () => follower.partition!.log.next === 1)
    story.heal()
  })

  it("keeps the start of its log if only the leader's files were trimmed", () => {
    const story = new PartitionStory(1, { nodes: 3, copies: 3, isQuiet: true })
    story.fill(10)
    story.nodes[0].partition!.log.forget(8)
    story.fill(1)
    story.until('node 2 has the record', () => story.nodes[1].partition!.log.next === 11)
    expect(story.nodes.map(({ partition }) => partition!.log.first)).toEqual([8, 0, 0])
    story.heal()
  })
})

describe('A replica with corrupt files', () => {
  const SEGMENT = '00000000000000000000.log'
  const keptAt = ({ disk }: StoryNode): string[] => disk.list(DIRECTORY).filter((name) => name.includes('.damaged-'))

  it('is rebuilt from another replica, and its old files are kept', () => {
    const story = replicasOn(3)
    const [, follower] = story.nodes
    story.fill(5)
    story.pass(300)
    story.stop(follower, false)
    story.damage(follower, SEGMENT)
    story.start(follower)
    story.until('the replica has caught up', () => follower.partition!.log.synced === 5)
    expect(keptAt(follower)).toHaveLength(1)
    story.heal()
  })

  it('redirects readers to other replicas, and is rebuilt when the next record arrives', () => {
    const story = replicasOn(3)
    const [, follower] = story.nodes
    story.fill(5)
    story.pass(300)
    story.damage(follower, SEGMENT)
    expect(follower.partition!.read(0, 1000)).toBeUndefined()
    story.fill(1)
    story.until('the replica has caught up', () => follower.partition!.log.synced === 6)
    expect(follower.partition!.read(0, 1000)).toMatchObject({ first: 0 })
    story.heal()
  })

  it('gives up its lease if the corruption prevents it from replicating to its followers', () => {
    const story = replicasOn(3)
    const [leader, , late] = story.nodes
    story.stop(late, false)
    story.fill(5)
    story.damage(leader, SEGMENT)
    story.start(late)
    story.until('the corrupt files are set aside', () => keptAt(leader).length > 0)
    story.until('all replicas have caught up', () => story.nodes.every(({ partition }) => partition!.log.synced === 5))
    story.heal()
  })

  it('keeps accepting writes if it is the only replica, although no other node can copy its records', () => {
    const story = new PartitionStory(1, { nodes: 2, copies: 1, copiesWanted: 2, isQuiet: true })
    const [leader, late] = story.nodes
    story.stop(late, false)
    // Enough records that the next start does not read the first segment.
    story.fill(300)
    story.damage(leader, SEGMENT)
    story.start(late)
    story.pass(1000)
    const begin = story.time.nowMs()
    story.fill(5)
    expect(story.time.nowMs() - begin).toBeLessThan(1000)
    expect(leader.partition!.read(0, 1000)).toMatchObject({
      code: 'SEGMENT_CORRUPT',
      message: expect.stringContaining(SEGMENT),
    })
    expect(leader.partition!.isLeader).toBe(true)
    expect(leader.partition!.unreadable).toMatchObject({ code: 'SEGMENT_CORRUPT' })
  })

  it.each([
    [0, 9, 10],
    [200, 2, 2],
  ])('retries its repair less often if its files are slow to open (here they take %i ms)', (openingMs, least, most) => {
    const story = replicasOn(1)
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

  it('takes no part in a failover until it has regained the records that it had acknowledged', () => {
    const story = replicasOn(3)
    const [leader, follower] = story.nodes
    story.isLost = (_from, to, message) => to === 3 && 'batches' in message
    story.fill(5)
    story.stop(follower, false)
    story.damage(follower, SEGMENT)
    story.isLost = (_from, _to, message) => 'batches' in message
    story.start(follower)
    story.until('the files are set aside', () => keptAt(follower).length > 0)
    story.stop(leader, false)
    story.pass(3000)
    expect(story.chain).toHaveLength(1)
    story.heal()
  })

  it('is detected when its last records are missing, and takes no part in a failover', () => {
    const story = replicasOn(3)
    const [leader, follower] = story.nodes
    story.isLost = (_from, to, message) => to === 3 && 'batches' in message
    story.fill(5)
    story.stop(follower, false)
    story.loseFiles(follower)
    story.stop(leader, false)
    story.isLost = () => false
    story.start(follower)
    story.pass(3000)
    expect(follower.partition!.failure).toMatchObject({ code: 'SEGMENT_CORRUPT' })
    expect(story.chain).toHaveLength(1)
    story.heal()
  })

  it('stays out of failovers in the next lease, even if that lease relied on its records', () => {
    const story = replicasOn(3)
    const [leader, follower] = story.nodes
    story.isLost = (_from, to, message) => to === 3 && 'batches' in message
    story.proposals = 'late'
    story.fill(LEASE_RECORDS)
    story.pass(200)
    story.stop(follower, false)
    story.damage(follower, SEGMENT)
    story.isLost = (_from, _to, message) => 'batches' in message
    story.start(follower)
    story.until('the files are set aside', () => keptAt(follower).length > 0)
    story.stop(leader, false)
    story.deliverProposals()
    story.pass(3000)
    expect(story.chain).toHaveLength(2)
    story.heal()
  })

  it.each([3, 5])('does not block writes if most replicas are corrupt but the leader is intact: %i nodes', (nodes) => {
    const story = replicasOn(nodes, 3)
    const [, ...others] = story.nodes.slice(0, 3)
    story.fill(8)
    story.until('all have it', () => others.every(({ partition }) => partition!.log.synced === 8))
    for (const node of others) story.stop(node, false)
    for (const node of others) {
      story.loseFiles(node)
      story.start(node)
    }
    story.until('a record is acknowledged', story.put())
    story.until('there are three replicas again', () => story.chain.at(-1)!.copies.length === 3)
    story.heal()
  })

  it('does not make an intact leader resign if most replicas are corrupt', () => {
    const story = replicasOn(3)
    const [leader, ...others] = story.nodes
    story.fill(8)
    story.until('all have it', () => others.every(({ partition }) => partition!.log.synced === 8))
    for (const node of others) story.stop(node, false)
    for (const node of others) {
      story.loseFiles(node)
      story.start(node)
    }
    const sent = new Set<string>()
    story.isLost = (from, _to, { type }) => {
      if (from === leader.id) sent.add(type)
      return false
    }
    story.until('there is another lease', () => story.chain.length === 2)
    expect(story.chain[1]).toMatchObject({ holder: 1, first: 8, copies: [1] })
    expect(sent).not.toContain('vacant')
    story.heal()
  })

  it('does not block an intact leader that has restarted', () => {
    const story = replicasOn(3)
    const [leader, ...others] = story.nodes
    story.fill(8)
    story.until('all have it', () => others.every(({ partition }) => partition!.log.synced === 8))
    for (const node of others) {
      story.stop(node, false)
      story.loseFiles(node)
    }
    story.start(others[0])
    story.until('its files are set aside', () => others[0].partition!.log.epochFenced === 3)
    story.stop(leader, false)
    for (const node of [leader, others[1]]) story.start(node)
    story.until('a record is acknowledged', story.put())
    story.until('there are three replicas again', () => story.chain.at(-1)!.copies.length === 3)
    story.heal()
  })

  it('does not block an intact leader that has restarted after the third node was removed', () => {
    const story = replicasOn(3)
    const [leader, damaged, removed] = story.nodes
    story.fill(8)
    for (const node of story.nodes) story.stop(node, false)
    removed.isRemoved = true
    story.loseFiles(damaged)
    for (const node of [leader, damaged]) story.start(node)
    story.until('a record is acknowledged', story.put())
    story.until('there are two replicas again', () => story.chain.at(-1)!.copies.length === 2)
    story.heal()
  })

  it('reports an error if it has acknowledged records that the other replicas have lost, and keeps its old files', () => {
    const story = replicasOn(3)
    const [leader, follower] = story.nodes
    story.isLost = (_from, to, message) => to === 3 && 'batches' in message
    story.fill(5)
    for (const node of [leader, follower]) story.stop(node, false)
    story.resetDisk(follower)
    story.isLost = () => false
    story.start(follower)
    story.until('the others continue without the records', story.put(2))
    story.start(leader)
    expect(leader.partition!.failure).toMatchObject({
      message: expect.stringContaining('records 0 to 4 were acknowledged'),
    })
    story.until('node 1 follows them', () => leader.partition!.log.synced === 1)
    // Exactly one copy of the segment is kept. Its index is kept too if the segment was sealed.
    expect(keptAt(leader).filter((name) => name.includes('.log.'))).toEqual([expect.stringContaining(SEGMENT)])
  })

  it('is left untouched while no other replica has the records', () => {
    const story = replicasOn(3)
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
