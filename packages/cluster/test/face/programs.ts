import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { defineActor, type SubscribedRecord } from '@walrus-log/actors'
import { expect, onTestFinished, test } from 'vitest'
import { until } from '../nodes/node-processes.js'
import { TextConnection } from '../support/text-connection.js'
import type { Account } from './actors.js'
import { readValues, takeValues } from './groups.js'
import { appendNumbers, type ClusterHost, numbers, programUrl, valuesOf } from './hosts.js'

/** What only a cluster has: other processes, and nodes that fail. */
export function programTests(host: ClusterHost): void {
  async function startProgram(name: string, ...args: string[]): Promise<ChildProcess> {
    const child = fork(programUrl(name), [(await host.addresses()).join(), ...args], { execArgv: [] })
    onTestFinished(() => void child.kill('SIGKILL'))
    return child
  }

  test("clients of the text protocol get a program's records, and nothing of the cluster's own", async () => {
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

  test('a consumer, a subscription and a journaled actor go on in another process after theirs was killed', async () => {
    const walrus = await host.walrus()
    const mails = await walrus.topic<number>('mails', { codec: 'json' })
    await appendNumbers(mails, 0, 10)
    const child = await startProgram('service', 'mails')
    expect((await once(child, 'message'))[0]).toEqual({ values: [0, 1, 2], balance: 7 })
    await using heir = mails.consumer('g', { checkpoint: 'manual' })
    const fed: number[] = []
    const onRecords = (records: SubscribedRecord<number>[]): void => void fed.push(...records.map(({ value }) => value))
    await using _ = await walrus.subscribe(mails, await walrus.spawn(defineActor(() => ({ onRecords }))), {
      group: 'fed',
    })
    child.kill('SIGKILL')
    const account = await walrus.spawn<Account>(programUrl('account'), { name: 'bob', placement: 'shared' })
    expect(await account.ask.deposit(1)).toBe(8)
    expect(await takeValues(heir, 7)).toEqual(numbers(3, 10))
    await until('the subscription has the last record', async () => fed.includes(9))
    expect(fed).toEqual(numbers(4, 10))
  })

  test('a program that has nothing to do ends, though it has a consumer', async () => {
    await (await host.walrus()).topic('idle', { codec: 'json' })
    expect(await once(await startProgram('idle'), 'exit')).toEqual([0, null])
  })

  test('a group goes on behind its cursor when the node dies that keeps the groups', async () => {
    const nodes = await host.nodes()
    const news = await (await host.walrus()).topic<number>('news', { codec: 'json' })
    await appendNumbers(news, 0, 10)
    const consumer = news.consumer('g', { checkpoint: 'manual' })
    expect(await readValues(consumer, 3)).toEqual([0, 1, 2])
    await consumer.commit()
    expect(await readValues(consumer, 2)).toEqual([3, 4])
    const keeper = await nodes.holderOf('__cursors')
    await nodes.kill(keeper)
    await consumer.close()
    await using heir = (await (await host.connect()).topic<number>('news')).consumer('g', { checkpoint: 'manual' })
    expect(await takeValues(heir, 7)).toEqual(numbers(3, 10))
    await nodes.start(keeper)
  })

  test('each record is there once and in order, though the holder is killed while they are sent', async () => {
    const nodes = await host.nodes()
    const counts = await (await host.walrus()).topic<string>('counts', { codec: 'utf8' })
    const producers = [counts.producer(), counts.producer({ producerId: 'counter' })]
    await producers[1].ready()
    await until('all nodes are up', async () => (await nodes.status(1)).nodes.every(({ state }) => state === 'up'))
    let holder: number | undefined
    const killed = nodes.holderOf('counts', 2).then(async (id) => {
      await nodes.kill(id)
      holder = id
    })
    let count = 0
    for (let left = 5000; left > 0; count++) {
      for (const [index, producer] of producers.entries())
        while (!producer.send(`${index} ${count}`)) await producer.ready()
      if (holder !== undefined) left--
    }
    await killed
    await Promise.all(producers.map((producer) => producer.flush()))
    const values = await valuesOf(counts)
    await nodes.start(holder!)
    for (const index of producers.keys()) {
      const own = values.filter((value) => value.startsWith(`${index} `)).map((value) => Number(value.slice(2)))
      expect(own).toEqual(numbers(0, count))
    }
    expect(values.length).toBe(2 * count)
  })
}
