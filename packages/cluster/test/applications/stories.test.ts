import { describe, expect, test } from 'vitest'
import { accountName, type BankOptions, openTopics } from '../bank/bank.js'
import { checkConsistent } from '../bank/oracle.js'
import { isClusterHealthy } from '../world/checks.js'
import { start } from '../world/events.js'
import { World, type WorldNode } from '../world/world.js'
import { adoptBank, BACKUP_FOLDER, Backups } from './backups.js'
import { SimulatedBank } from './simulated-bank.js'
import { withProcesses } from './simulated-process.js'
import { trimByHand } from './stopped-node.js'

const BANK: BankOptions = { accounts: 6, partitions: 1, segmentBytes: 1 << 20, askTimeoutMs: 5000, counts: false }

/** Runs a story with a bank on three nodes. The first application is already running, and trades only when the story wakes it. */
function onBank(options: Partial<BankOptions>, story: (bank: SimulatedBank, world: World) => Promise<void>) {
  return withProcesses(async () => {
    const world = new World(1)
    world.ways.leaseEntriesMax = 100_000
    world.ways.segmentBytes = 1 << 20
    await world.grow(3)
    await world.pass(2000)
    const settings = { bank: { ...BANK, ...options }, timeoutMs: 8000, tellers: 4, pauseMsMax: 1e9 }
    const bank = new SimulatedBank(world, settings)
    bank.start(0)
    await bank.untilStarted()
    await story(bank, world)
  })
}

async function trade(bank: SimulatedBank, rounds: number): Promise<void> {
  for (let round = 0; round < rounds; round++) {
    bank.wake()
    await bank.world.pass(200)
  }
}

/** Appends one deposit for each account in the range, each with a different amount. */
async function depositForAll(bank: SimulatedBank, prefix: string, from = 0, to = bank.options.bank.accounts) {
  const indexes = Array.from({ length: to - from }, (_, index) => from + index)
  await bank.inspect('the deposits are stored', async (walrus) => {
    const producer = (await openTopics(walrus, bank.options.bank)).deposits.producer()
    const append = (index: number) =>
      producer.append({ id: `${prefix} ${index}`, cents: 100 + index }, { key: accountName(index) })
    await Promise.all(indexes.map(append))
  })
  for (const index of indexes) bank.acknowledged.push({ type: 'deposit', id: `${prefix} ${index}` })
}

async function leaderOf(world: World, topic: string): Promise<WorldNode> {
  const { topics } = await world.settled('the status', world.at(world.serving[0]).status())
  return world.nodes[topics.find(({ name }) => name === topic)!.partitions[0].holder - 1]
}

describe('the bank', () => {
  test('keeps its balances when the states of idle accounts are resent after the leader has forgotten their offsets', () => {
    const entities = { idleMs: 1000, awakeMax: 100, replayMax: 1000 }
    return onBank({ accounts: 60, paddingBytes: 2000, entities }, async (bank, world) => {
      // Five accounts are passivated first. The other accounts then write so many states that the leader forgets the first five offsets.
      await depositForAll(bank, 'first', 0, 5)
      await world.pass(400)
      await depositForAll(bank, 'first', 5)
      await world.pass(400)
      const { host } = bank.seats.get(0)!.process
      for (const node of world.nodes) world.net.cut.add(`${node.host}>${host}`)
      await world.pass(1500)
      for (const node of world.nodes) world.kill(node, false)
      world.net.cut.clear()
      for (const node of world.nodes) world.start(node)
      await world.pass(5000)
      await depositForAll(bank, 'second')
      expect(await bank.finish()).toMatchObject({ deposits: 120 })
    })
  })

  test('keeps writing receipts for a partition that was being revoked when a new coordinator took over', () =>
    onBank({ partitions: 2 }, async (bank, world) => {
      bank.workMs = () => 20_000
      await trade(bank, 3)
      // The second application joins, and leaves again before the first has finished its handlers and released a partition.
      const second = bank.start(1, 0)
      await bank.untilStarted()
      await world.pass(500)
      await world.settled('it has stopped', bank.stop(second))
      const coordinator = await leaderOf(world, '__cursors')
      await world.settled('the coordinator has stopped', world.stop(coordinator))
      start(world, coordinator)
      bank.workMs = () => 0
      await world.pass(25_000)
      await trade(bank, 3)
      await bank.finish()
    }))

  test('keeps its consumers running through an outage in which partitions cannot be assigned', () =>
    onBank({ replicas: 1 }, async (bank, world) => {
      for (const seat of [1, 2]) bank.start(seat, 0)
      await bank.untilStarted()
      await trade(bank, 2)
      const coordinator = await leaderOf(world, '__cursors')
      const leaders: WorldNode[] = []
      for (const topic of ['accounts', 'deposits', 'accounts.dead']) leaders.push(await leaderOf(world, topic))
      const leader = leaders.find((node) => node !== coordinator)!
      const third = world.nodes.find((node) => node !== coordinator && node !== leader)!
      // The first application's partition cannot be granted while its only replica is down. Then the majority is lost too.
      world.kill(leader, false)
      bank.kill(bank.seats.get(0)!)
      await world.pass(8000)
      world.pause(third)
      await world.pass(10_000)
      world.unpause(third)
      world.start(leader)
      await trade(bank, 2)
      await bank.finish()
    }))

  test('books all deposits after the partition leader was stopped and trimmed by hand', () =>
    onBank({ replicas: 2 }, async (bank, world) => {
      await world.settled('the application has stopped', bank.stop(bank.seats.get(0)!))
      await depositForAll(bank, 'waiting')
      await world.until('the cluster is healthy', () =>
        world.settled('the status', isClusterHealthy(world, { copiesMin: 2 })),
      )
      const { topics } = await world.settled('the status', world.at(world.serving[0]).status())
      const { copies } = topics.find(({ name }) => name === 'deposits')!.partitions[0]
      const [intact, trimmed] = copies.map((id) => world.nodes[id - 1])
      for (const node of [intact, trimmed]) world.kill(node, false)
      expect(trimByHand(world, trimmed, 'deposits')).toBe(true)
      expect(trimByHand(world, trimmed, 'accounts')).toBe(false)
      world.start(trimmed)
      await world.pass(6000)
      world.start(intact)
      bank.start(0)
      expect(await bank.finish()).toMatchObject({ deposits: BANK.accounts })
    }))

  test('books new deposits after adopting a backup whose committed offsets are beyond the end of a partition', () =>
    onBank({}, async (bank, world) => {
      await depositForAll(bank, 'old')
      await bank.finish()
      const { deposits } = await bank.readBooks()
      await world.settled('the application has stopped', bank.stop(bank.seats.get(0)!))
      const backups = new Backups(bank)
      await backups.take()
      backups.disk.removeTree(`${BACKUP_FOLDER}/deposits/0`)
      const adopted = await adoptBank(world.successor(), bank, backups, true)
      adopted.depositsDiscarded = deposits
      // The producer starts before the consumers, and fills the partition beyond the old committed offsets.
      for (const prefix of ['new', 'newer']) await depositForAll(adopted, prefix)
      adopted.start(0, 0)
      expect(await adopted.finish()).toMatchObject({ deposits: deposits.length + 2 * BANK.accounts })
    }))

  test('is consistent in every backup that is taken while it trades', () =>
    onBank({}, async (bank, world) => {
      const backups = new Backups(bank)
      for (let round = 0; round < 4; round++) {
        backups.start()
        while (backups.isRunning) {
          bank.wake()
          await world.pass(10)
        }
        const adopted = await adoptBank(world.successor(), bank, { ...backups, disk: backups.disk.clone() })
        checkConsistent(await adopted.readBooks(), backups.acknowledged!)
        adopted.start(0, 0)
        await adopted.finish()
      }
    }))

  test("can be backed up even if a topic is trimmed past the backup's end offset while the backup runs", () =>
    onBank({}, async (bank, world) => {
      const scratch = await bank.inspect('there are records', async (walrus) => {
        const topic = await walrus.topic('scratch', { codec: 'utf8' })
        await topic.producer().appendBatch(['one', 'two'])
        return topic
      })
      const backups = new Backups(bank)
      backups.start()
      // The backup writes its first file once it has chosen its end offsets.
      await world.pass(10_000, () => backups.disk.exists(BACKUP_FOLDER) && backups.disk.list(BACKUP_FOLDER).length > 0)
      for (const node of world.nodes) world.net.cut.add(`${backups.host}>${node.host}`)
      await bank.inspect('the topic is trimmed', () => scratch.trim({ before: 'end' }))
      world.net.cut.clear()
      await world.until('the backup has ended', () => !backups.isRunning)
      expect(backups.acknowledged).toBeDefined()
    }))
})
