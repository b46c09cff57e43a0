import { expect, test } from 'vitest'
import { errorName } from '../../../kafka/test/support/client.js'
import { type Send, Transactor } from '../../../kafka/test/support/transactions.js'
import { kafkaScene, TOPIC } from './scene.js'

test('only the coordinator lists and describes transactions, and its successor knows them too', async () => {
  const { world, done, connect, create } = await kafkaScene()
  await create({ partitions: 1 })
  const sends = world.nodes.map((node): Send => {
    const client = connect(node)
    return (...args) => client.send(...args)
  })
  const found = await done(sends[0]('FindCoordinator', { keyType: 1, coordinatorKeys: ['writer'] }))
  const first = found.coordinators[0].nodeId - 1
  const producer = new Transactor(sends[first], 'writer', false)
  expect([await done(producer.init()), await done(producer.addPartitions({ [TOPIC]: [0] }))]).toEqual([
    'NONE',
    ['NONE'],
  ])
  const ask = async () => {
    const all = world.serving.map(({ id }) => sends[id - 1])
    const lists = await done(Promise.all(all.map((send) => send('ListTransactions', {}))))
    expect(lists.filter(({ errorCode }) => errorCode !== 0)).toEqual([])
    const listed = lists.flatMap(({ transactionStates }) => transactionStates)
    expect(listed).toMatchObject([{ transactionalId: 'writer', transactionState: 'Ongoing' }])
    const answers = await done(
      Promise.all(all.map((send) => send('DescribeTransactions', { transactionalIds: ['writer'] }))),
    )
    return answers
      .map(({ transactionStates: [state] }) => state)
      .filter(({ errorCode }) => errorName(errorCode) !== 'NOT_COORDINATOR')
  }
  expect(await ask()).toMatchObject([{ ...producer.producer, topics: [{ topic: TOPIC, partitions: [0] }] }])
  world.nodes[first].isWanted = false
  world.kill(world.nodes[first], true)
  await world.pass(15_000)
  expect(await ask()).toMatchObject([{ ...producer.producer, transactionState: 'Ongoing' }])
})
