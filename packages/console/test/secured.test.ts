// `walrus console` on a secured cluster, and the table of rights in docs/reference/rights.md.

import { writeFileSync } from 'node:fs'
import { hostname } from 'node:os'
import path from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { Cluster, defineJournaledActor, listenConsole } from 'walrus-log'
import { hasChromium } from '../../../examples/support/chromium.js'
import type { Topic as OwnTopic } from '../../actors/dist/log/topic.js'
import { NodeProcesses } from '../../cluster/test/nodes/node-processes.js'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { walrus as runWalrus, startWalrus } from '../../command/test/support/walrus-command.js'
import { button, repairMissingInvoice, sharedBrowser, shows, visit } from './support/browser.js'
import { call } from './support/http.js'
import { DAY_MS, PATIENT, startIncident, valuesIn } from './support/logs.js'
import { shared } from './support/shared.js'

type Rights = Parameters<NodeProcesses['token']>[1]

const open = sharedBrowser()

const cluster = shared(async (atEnd) => {
  const nodes = new NodeProcesses(atEnd).secured()
  await nodes.start(1)
  const token = await nodes.token('billing', { admin: ['*'], group: ['*'] })
  const walrus = await Cluster.connect(nodes.addresses(), { token })
  atEnd(() => walrus.close())
  return { nodes, walrus, incident: await startIncident(walrus, atEnd) }
})

async function commandWith(name: string, rights: Rights): Promise<string> {
  const { nodes } = await cluster()
  const file = path.join(temporaryDirectory(), 'token')
  writeFileSync(file, await nodes.token(name, rights))
  const { output } = startWalrus(['console', '--cluster', nodes.addresses()[0], '--token-file', file])
  await expect.poll(() => output.stdout + output.stderr).toMatch(/^http:\S+\n$/)
  return output.stdout.trim()
}

test.skipIf(!hasChromium)('a token that may only read orders can view them, but cannot repair anything', async () => {
  const { incident } = await cluster()
  const page = await open(await commandWith('reader', { consume: ['orders*'], produce: ['invoices'] }))
  await shows(page, '5 dead letters in orders.dead')
  expect(await page.locator('main').textContent()).not.toMatch(/customers|cannot be read/)
  await visit(page, 'letters?topic=orders.dead')
  await button(page, 'Redrive all').click()
  await button(page.getByRole('dialog'), 'Redrive all').click()
  await shows(page.getByRole('dialog').getByRole('alert'), /walrus token grant reader --/)
  await button(page, 'Cancel').click()
  await visit(page, 'topic?topic=invoices')
  await shows(page.getByRole('alert'), /grant reader --consume invoices/)
  await visit(page, `find?key=${PATIENT}`)
  await shows(page, /Incomplete\..*2 of 3 topics.*invoices: .*"order":1002/s)
  await visit(page, 'recurring')
  await shows(page, /Recurring records.*not listed.*grant reader --consume invoices/s)
  await page.getByRole('link', { name: 'Cluster' }).click()
  await shows(page.getByRole('alert'), /grant reader --monitor/)
  await incident.settled()
  expect([await incident.pending(), (await incident.orders.stats()).records]).toEqual([5, 7])
})

test.skipIf(!hasChromium)(
  'a token with the rights for repairs can find the missing invoice and see the nodes',
  async () => {
    const { nodes, incident } = await cluster()
    const page = await open(
      await commandWith('oncall', {
        consume: ['*'],
        produce: ['orders', 'customers.inbox'],
        group: ['invoicing', 'walrus-redrive'],
        monitor: true,
      }),
    )
    await repairMissingInvoice(page, incident)
    await page.getByRole('link', { name: 'Cluster' }).click()
    await shows(page, /Nodes up\s+1 of 1\s+Majority\s+yes.*orders\/1/is)
    await shows(page.getByRole('region', { name: 'Nodes' }), new RegExp(`${nodes.addresses()[0]}\\s+up\\s+leader`))
  },
)

test('the on-call commands accept a cluster and a token', async () => {
  const { nodes } = await cluster()
  const file = path.join(temporaryDirectory(), 'token')
  writeFileSync(file, await nodes.token('viewer', { consume: ['*'] }))
  for (const [line, code] of [
    ['dead-letters orders.dead', 0],
    ['group pause orders invoicing', 4],
    ['scheduled list --recurring', 0],
    ['scheduled run orders daily', 4],
  ] as const) {
    const result = await runWalrus([...line.split(' '), '--cluster', nodes.addresses()[0], '--token-file', file])
    expect(result.code, `${line}: ${result.stderr}`).toBe(code)
  }
})

test('each operation needs the rights that the manual names, and no others', async () => {
  const { nodes, walrus, incident } = await cluster()
  const topic = await walrus.topic('jobs', { codec: 'utf8' })
  await topic.producer().appendBatch(['a', 'b'])
  await topic
    .consumer('g', { follow: false })
    .each(() => Promise.reject('no'), { retryMs: [], deadLetters: 'jobs.dead' })
  await topic.producer().append('c')
  await topic.schedule('later', { afterMs: DAY_MS })
  const [{ id }] = (await topic.scheduled()).records
  await topic.schedule('again', { id: 'daily', everyMs: DAY_MS })
  await incident.billing.customers.get('c2').ask.expect(DAY_MS)

  let tokens = 0
  async function consoleWith(rights: Rights): Promise<(name: string, input: object) => Promise<unknown>> {
    const client = await Cluster.connect(nodes.addresses(), { token: await nodes.token(`t${tokens++}`, rights) })
    const server = await listenConsole(client)
    onTestFinished(() => server.close().then(() => client.close()))
    return async (name, input) => {
      const { result, error } = await call(server.url, name, input)
      return error?.code ?? result
    }
  }
  const group = { topic: 'jobs', group: 'g' }
  const letter = { topic: 'jobs.dead', limit: 1 }
  const entity = { topic: 'customers', key: 'c2' }
  const reading = ['customers', 'customers.states']
  const table: [Rights, ...[name: string, input: object, result: object][]][] = [
    [
      { consume: ['jobs'], group: ['g'] },
      ['retryNow', { ...group, partition: 0, offset: 0 }, { isDone: false }],
      ['failNow', { ...group, partition: 0, offset: 0 }, { isDone: false }],
      ['pauseGroup', group, { isPaused: true }],
      ['resetGroup', { ...group, to: 'start' }, { partitions: [{ to: 0 }] }],
      ['resumeGroup', group, { lag: 3 }],
      ['deleteGroup', group, { group: 'g' }],
    ],
    [{ consume: ['jobs.dead'], group: ['walrus-redrive'] }, ['discard', letter, { discarded: 1 }]],
    [{ consume: ['jobs.dead'], group: ['walrus-redrive'], produce: ['jobs'] }, ['redrive', letter, { redriven: 1 }]],
    [
      { produce: ['jobs'] },
      ['runScheduled', { topic: 'jobs', id: 'daily' }, { isDue: true }],
      ['pauseScheduled', { topic: 'jobs', id: 'daily' }, { isFound: true }],
      ['resumeScheduled', { topic: 'jobs', id: 'daily' }, { isFound: true }],
      ['unschedule', { topic: 'jobs', id }, { cancelled: true }],
    ],
    [
      { consume: [...reading, 'customers.answers'], produce: ['customers.inbox'] },
      ['runReminder', { ...entity, name: 'payment' }, { isDue: true }],
      ['deleteEntity', entity, { deleted: true }],
    ],
    [{ monitor: true }, ['cluster', {}, { hasMajority: true }]],
  ]

  const producer = await consoleWith({ produce: ['jobs*', ...reading] })
  expect(await producer('topic', { topic: 'jobs' })).toMatchObject({ stats: { records: 3 } })
  expect(await producer('group', group)).toMatchObject({ lag: 1 })
  expect(await producer('group', group)).not.toHaveProperty('lagSeconds')
  const consumer = await consoleWith({ consume: ['jobs*', ...reading] })
  expect(await consumer('group', group)).toHaveProperty('lagSeconds')
  for (const [name, input, result] of [
    ['records', { topic: 'jobs' }, { records: { length: 3 } }],
    ['scheduled', { topic: 'jobs' }, { count: 2 }],
    ['deadLetters', letter, { pending: 2 }],
    ['entity', entity, { reminders: [{ name: 'payment' }] }],
  ] as const) {
    expect(await producer(name, input), name).toBe('FORBIDDEN')
    expect(await consumer(name, input), name).toMatchObject(result)
  }
  const partial = await consoleWith({ consume: ['jobs'], produce: ['orders'] })
  expect(await partial('scheduled', { recurring: true })).toMatchObject({
    records: [{ topic: 'jobs', id: 'daily', everyMs: DAY_MS }],
    failures: [{ topic: 'orders', code: 'FORBIDDEN' }],
  })
  for (const [rights, ...operations] of table) {
    const entitled = await consoleWith(rights)
    for (const [name, input, result] of operations) {
      expect(await consumer(name, input), name).toBe('FORBIDDEN')
      expect(await entitled(name, input), name).toMatchObject(result)
    }
  }
})

test('the overview shows the messages that wait for entities, and the process that they are assigned to', async () => {
  const { walrus } = await cluster()
  const definition = defineJournaledActor({ initial: 0, apply: () => 0, commands: () => ({}) })
  await (await walrus.entities(definition, { topic: 'stalled', partitions: 2, threads: 0 })).close()
  const inbox = await walrus.topic('stalled.inbox', { create: false })
  // Like a process that hangs, this member keeps its partitions and commits nothing.
  await using hung = inbox.consumer('entities', { checkpoint: 'manual' })
  const producer = (inbox as unknown as OwnTopic<number>).producerAsTopicOwner({ partition: 1 })
  for (let n = 0; n < 3; n++) await producer.append(n, { timestamp: Date.now() - DAY_MS })
  await hung.read(1)
  await using server = await listenConsole(walrus)
  const summary = async () =>
    (await call(server.url, 'overview')).result.topics.find(({ name }: { name: string }) => name === 'stalled')
  const owners = [{ member: { host: hostname(), pid: process.pid }, partitions: [1], messages: 3 }]
  await expect.poll(summary).toMatchObject({ backlog: { messages: 3, owners } })
  if (!hasChromium) return
  const page = await open(server.url)
  await shows(page, `For up to 24 h: 3 assigned to process ${process.pid} on ${hostname()}.`)
  await page.getByRole('link', { name: '3 messages waiting for the entities of stalled' }).click()
  await shows(
    page.getByRole('region', { name: 'Waiting messages' }),
    new RegExp(`process ${process.pid} on \\S+\\s+1\\s+3`),
  )
})

test('a read of one partition does not ask for the ends of the others, so a page of records is linear in them', async () => {
  const { nodes, walrus } = await cluster()
  const written = await walrus.topic('wide', { codec: 'utf8', partitions: 2 })
  await using client = await Cluster.connect(nodes.addresses(), {
    token: await nodes.token('wide', { consume: ['wide'] }),
  })
  const topic = await client.topic('wide', { create: false })
  for (const partition of [0, 1]) await written.producer({ partition }).append('a')
  for await (const batch of topic.read({ partition: 1, to: 1 })) expect(batch.partition).toBe(1)
  expect(topic.offsets().map(({ next }) => next)).toEqual([0, 1])
})

test("the overview counts a stage's dead letter once", async () => {
  const { walrus } = await cluster()
  const views = await walrus.topic('views', { codec: 'json' })
  await views.append(1)
  await views
    .consumer('counter', { follow: false })
    .transform(() => Promise.reject('no'), { deadLetters: 'views.dead' })
  await using server = await listenConsole(walrus)
  const summary = async () =>
    (await call(server.url, 'overview')).result.topics.find(({ name }: { name: string }) => name === 'views.dead')
  await expect.poll(summary).toMatchObject({ letters: { pending: 1 } })
})

test('sending needs the right to produce, and an edit needs the rights of a redrive', async () => {
  const { nodes, walrus } = await cluster()
  const topic = await walrus.topic('typed', { codec: 'json' })
  await topic.append('bad')
  await topic
    .consumer('g', { follow: false })
    .each(() => Promise.reject('no'), { retryMs: [], deadLetters: 'typed.dead' })
  let tokens = 0
  async function callWith(rights: Rights, name: string, input: object): Promise<unknown> {
    const token = await nodes.token(`typist${tokens++}`, rights)
    await using client = await Cluster.connect(nodes.addresses(), { token })
    await using server = await listenConsole(client)
    const { result, error } = await call(server.url, name, input)
    return error?.code ?? result
  }
  const record = { topic: 'typed', id: 'a', value: { format: 'text', text: '"sent"' } }
  expect(await callWith({ consume: ['typed'] }, 'send', record)).toBe('FORBIDDEN')
  const sent = await callWith({ produce: ['typed'] }, 'send', record)
  expect(sent).toMatchObject({ partition: 0, isRepeat: false })
  expect(await callWith({ produce: ['typed'] }, 'send', record)).toEqual({ ...(sent as object), isRepeat: true })

  const edit = { topic: 'typed.dead', partition: 0, offset: 0, value: { format: 'text', text: '"good"' } }
  const rights = { consume: ['typed.dead'], group: ['walrus-redrive'], produce: ['typed'] }
  expect(await callWith({ ...rights, group: [] }, 'redriveEdited', edit)).toBe('FORBIDDEN')
  expect(await callWith({ ...rights, consume: ['typed*'], produce: [] }, 'redriveEdited', edit)).toBe('FORBIDDEN')
  expect(await callWith(rights, 'redriveEdited', edit)).toEqual({ redriven: 1, skipped: 0 })
  expect(await callWith(rights, 'redriveEdited', edit)).toBe('OFFSET_OUT_OF_RANGE')
  expect(await valuesIn(topic)).toEqual(['bad', 'sent', 'good'])
})
