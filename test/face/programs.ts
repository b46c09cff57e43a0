import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { expect, onTestFinished, test } from 'vitest'
import { defineActor, type SubscribedRecord } from 'walrus-log'
import { until } from '../../packages/cluster/test/nodes/node-processes.js'
import { appendNumbers, numbers, valuesOf } from '../../packages/cluster/test/support/numbers.js'
import { TextConnection } from '../../packages/cluster/test/support/text-connection.js'
import type { Account } from './actors.js'
import { blockHost } from './blocked.js'
import { readValues, takeValues } from './groups.js'
import { type ClusterHost, programUrl } from './hosts.js'

/** Tests that only apply to a cluster: clients in other processes, and node failures. */
export function programTests(host: ClusterHost): void {
  async function startProgram(name: string, ...args: string[]): Promise<ChildProcess> {
    const child = fork(programUrl(name), [(await host.addresses()).join(), ...args], { execArgv: [] })
    onTestFinished(() => void child.kill('SIGKILL'))
    return child
  }

  test("text protocol clients can read a native client's records, but cannot access internal topics", async () => {
    const meters = await (await host.walrus()).topic<string>('meters', { codec: 'utf8' })
    for (const value of ['one', 'two']) await meters.producer({ producerId: 'meter' }).append(value)
    await meters.consumer('g').close()
    const text = new TextConnection((await host.nodes()).places.get(2)!.clientPort)
    expect(await text.ask('GET meters', 'GET meters', 'GET meters')).toEqual(['OK one', 'OK two', 'EMPTY'])
    expect((await meters.stats()).groups).toMatchObject([{ group: '__get', members: 1, lag: 0 }, { group: 'g' }])
    await expect(meters.consumer('__get').read(1)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', field: 'group' })
    const answers = await text.ask('PUT __cursors x', 'PUT __shared_cursors x', 'GET __cursors', 'REGISTER __cursors')
    expect(answers.map((answer) => answer.slice(0, 3))).toEqual(['ERR', 'ERR', 'ERR', 'ERR'])
    text.socket.destroy()
  })

  test('a consumer, a subscription and a journaled actor resume in another process after their process is killed', async () => {
    const walrus = await host.walrus()
    const mails = await walrus.topic<number>('mails', { codec: 'json' })
    await appendNumbers(mails, 0, 10)
    const child = await startProgram('service', 'mails')
    expect((await once(child, 'message'))[0]).toEqual({ values: [0, 1, 2], balance: 7 })
    await using successor = mails.consumer('g', { checkpoint: 'manual' })
    const delivered: number[] = []
    const onRecords = (records: SubscribedRecord<number>[]): void =>
      void delivered.push(...records.map(({ value }) => value))
    await using _ = await walrus.subscribe(mails, await walrus.spawn(defineActor(() => ({ onRecords }))), {
      group: 'fed',
    })
    child.kill('SIGKILL')
    const account = await walrus.spawn<Account>(programUrl('account'), { name: 'bob', placement: 'shared' })
    expect(await account.ask.deposit(1)).toBe(8)
    expect(await takeValues(successor, 7)).toEqual(numbers(3, 10))
    await until('the subscription has the last record', async () => delivered.includes(9))
    expect(delivered).toEqual(numbers(4, 10))
  })

  test('a consumer in a worker gives up its partitions if the main thread is blocked', async () => {
    const args = ['cluster', (await host.addresses()).join()]
    const shares = await blockHost(await host.walrus(), args, ({ other }) => other === 9)
    expect(shares).toEqual({ other: 9, main: 0, worker: 0 })
  })

  test('an idle process exits even though it has an open consumer', async () => {
    await (await host.walrus()).topic('idle', { codec: 'json' })
    expect(await once(await startProgram('idle'), 'exit')).toEqual([0, null])
  })

  test('a group resumes from its cursor after the coordinator is killed', async () => {
    const nodes = await host.nodes()
    const news = await (await host.walrus()).topic<number>('news', { codec: 'json' })
    await appendNumbers(news, 0, 10)
    const consumer = news.consumer('g', { checkpoint: 'manual' })
    expect(await readValues(consumer, 3)).toEqual([0, 1, 2])
    await consumer.commit()
    expect(await readValues(consumer, 2)).toEqual([3, 4])
    const coordinator = await nodes.holderOf('__cursors')
    await nodes.kill(coordinator)
    await consumer.close()
    await using successor = (await (await host.connect()).topic<number>('news')).consumer('g', { checkpoint: 'manual' })
    expect(await takeValues(successor, 7)).toEqual(numbers(3, 10))
    await nodes.start(coordinator)
  })

  test('records are stored once and in order when the leader is killed during the writes', async () => {
    const nodes = await host.nodes()
    const counts = await (await host.walrus()).topic<string>('counts', { codec: 'utf8' })
    const producers = [counts.producer(), counts.producer({ producerId: 'counter' })]
    await producers[1].ready()
    await until('all nodes are up', async () => (await nodes.status(1)).nodes.every(({ state }) => state === 'up'))
    let leader: number | undefined
    const killed = nodes.holderOf('counts', 2).then(async (id) => {
      await nodes.kill(id)
      leader = id
    })
    let count = 0
    for (let left = 5000; left > 0; count++) {
      for (const [index, producer] of producers.entries())
        while (!producer.send(`${index} ${count}`)) await producer.ready()
      if (leader !== undefined) left--
    }
    await killed
    await Promise.all(producers.map((producer) => producer.flush()))
    const values = await valuesOf(counts)
    await nodes.start(leader!)
    for (const index of producers.keys()) {
      const own = values.filter((value) => value.startsWith(`${index} `)).map((value) => Number(value.slice(2)))
      expect(own).toEqual(numbers(0, count))
    }
    expect(values.length).toBe(2 * count)
  })
}
