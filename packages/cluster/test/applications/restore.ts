import type { LogRecord, Topic } from '@walrus-log/actors'
import { restoreTopic } from '#cluster/backup/restore-topic.js'
import { oneOf } from '../world/events.js'
import type { World } from '../world/world.js'
import { SimulatedBank } from './simulated-bank.js'

type Source = Parameters<typeof restoreTopic>[0]

/** Reads a topic into memory, where it stands in for the read-only log that `walrus restore` opens on a real disk. */
export async function loadTopic(topic: Topic): Promise<Source> {
  const { name, config } = topic
  const records: LogRecord[] = []
  for await (const batch of topic.read()) records.push(...batch.copy())
  const offsets = topic.offsets()
  async function* read({ partition, from = 0 }: { partition: number; from?: number }) {
    const wanted = records.filter((record) => record.partition === partition && record.offset >= from)
    yield Object.assign(wanted, { copy: () => wanted })
  }
  return { name, config, offsets: () => offsets, read: read as unknown as Source['read'] }
}

/**
 * Restores the deposits of the `former` bank into the running cluster of `world`. The first run is killed and a node is restarted, so the
 * second run must work out where to resume. Returns a new bank, which must book each of these deposits once.
 */
export async function restoreBank(world: World, former: SimulatedBank, deposits: Source): Promise<SimulatedBank> {
  const { random, net } = world
  const bank = new SimulatedBank(world, { ...former.options, prefix: 'restored ' })
  const { signal } = new AbortController()
  const first = bank.connect()
  first.run((walrus) => restoreTopic(deposits, walrus, signal)).catch((error) => first.isOver || world.fail(error))
  await world.pass(random() * 30 * net.delayMsMax)
  first.kill()
  const node = oneOf(random, world.nodes)
  world.kill(node, random() < 0.5)
  world.start(node)
  await bank.inspect('the deposits are restored', (walrus) => restoreTopic(deposits, walrus, signal))
  return bank
}
