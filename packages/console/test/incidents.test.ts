// What the console says during an incident must agree with what the log then does.

import { setTimeout } from 'node:timers/promises'
import { describe, expect, onTestFinished, test } from 'vitest'
import { Cluster, findKey, listenConsole, Walrus } from 'walrus-log'
import { hasChromium } from '../../../examples/support/chromium.js'
import { NodeProcesses } from '../../cluster/test/nodes/node-processes.js'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { act, button, clipped, row, sharedBrowser, shows, visit } from './support/browser.js'
import { call } from './support/http.js'
import { DAY_MS, openLog, valuesIn } from './support/logs.js'
import { shared } from './support/shared.js'

const browse = sharedBrowser()
const ONCE = { follow: false }

async function openConsole() {
  const { walrus } = await openLog()
  const server = await listenConsole(walrus)
  onTestFinished(() => server.close())
  const run = async (name: string, input: object = {}) => {
    const { result, error } = await call(server.url, name, input)
    return error ?? result
  }
  return { walrus, url: server.url, run }
}

async function serve(walrus: Walrus, viewer: Walrus): Promise<{ walrus: Walrus; url: string }> {
  const server = await listenConsole(viewer)
  onTestFinished(() => server.close())
  return { walrus, url: server.url }
}

const nodes = shared(async (atEnd) => {
  const started = new NodeProcesses(atEnd)
  await started.startAll(3)
  return started
})

/** Where there are several openers, the console has one of its own, and so sees nothing of the application directly. */
const PLACES = {
  'a plain log': openConsole,
  async 'a shared log'() {
    const dir = temporaryDirectory()
    const open = async (): Promise<Walrus> => {
      const walrus = await Walrus.open(dir, { shared: true, onEvent() {} })
      onTestFinished(() => walrus.close())
      return walrus
    }
    return serve(await open(), await open())
  },
  async 'three nodes'() {
    const addresses = (await nodes()).addresses()
    const [walrus, viewer] = await Promise.all([Cluster.connect(addresses), Cluster.connect(addresses)])
    onTestFinished(async () => {
      await walrus.close()
      for (const { name } of await viewer.topics()) await viewer.deleteTopic(name)
      await viewer.close()
    })
    return serve(walrus, viewer)
  },
}

/** The group `charge` has handled 60 records with distinct keys, except record 10, which waits for a retry. */
async function handleOutOfOrder(walrus: Walrus): Promise<void> {
  const topic = await walrus.topic<number>('orders', { codec: 'json' })
  await Promise.all(Array.from({ length: 60 }, (_, value) => topic.append(value, { key: `k${value}` })))
  const consumer = topic.consumer('charge')
  void consumer.each(({ value }) => (value === 10 ? Promise.reject(new Error('later')) : undefined), {
    retryMs: [DAY_MS],
  })
  await expect.poll(async () => (await topic.groups())[0]?.lag).toBe(1)
  await consumer.close()
}

/** Gives the group `g` of the topic one dead letter, in `dead`. */
async function failOne(walrus: Walrus, options: object = {}) {
  const topic = await walrus.topic<string>('rows', { codec: 'json', ...options })
  await topic.append('bad', { key: 'k' })
  await topic.consumer('g', ONCE).each(() => Promise.reject(new Error('no')), { retryMs: [], deadLetters: 'dead' })
  return topic
}

test('a record that was handled after one that waits for its retry is not waiting', async () => {
  const { walrus } = await openLog()
  await handleOutOfOrder(walrus)
  const timelines = await Promise.all(['k10', 'k15'].map(async (key) => (await findKey(walrus, key)).timeline))
  expect(timelines).toMatchObject([[{ waitingFor: ['charge'] }], [{ waitingFor: [] }]])
})

test("a reset's preview counts no offset that compaction has emptied", async () => {
  const { walrus, run } = await openConsole()
  const topic = await walrus.topic<number>('states', { codec: 'json', segmentEntries: 10, durability: 'disk' })
  for (let value = 0; value < 95; value++) await topic.append(value, { key: `k${value % 5}` })
  await topic.consumer('g', ONCE).each(() => {})
  await topic.alter({ cleanup: 'compact' })
  await expect.poll(() => valuesIn(topic)).toHaveLength(15)
  const { effect } = await run('planReset', { topic: 'states', group: 'g', to: 'start' })
  await run('resetGroup', { topic: 'states', group: 'g', to: 'start' })
  let again = 0
  await topic.consumer('g', ONCE).each(() => void again++)
  expect([effect, again]).toEqual([{ again: 15, skipped: 0, isExact: true }, 15])
})

test('the group that tracks redrives cannot be deleted', async () => {
  const { walrus, run } = await openConsole()
  await failOne(walrus)
  await run('discard', { topic: 'dead' })
  for (const name of ['planGroupDeletion', 'deleteGroup'])
    expect(await run(name, { topic: 'dead', group: 'walrus-redrive' })).toMatchObject({ code: 'INVALID_ARGUMENT' })
  expect(await run('deadLetters', { topic: 'dead' })).toMatchObject({ pending: 0 })
})

test("the preview of an edit refuses a compacted topic's letter, as the edit does", async () => {
  const { walrus, run } = await openConsole()
  await failOne(walrus, { cleanup: 'compact' })
  const edit = { topic: 'dead', partition: 0, offset: 0, value: { format: 'text', text: '"good"' } }
  for (const name of ['planEdit', 'redriveEdited']) expect((await run(name, edit)).message).toContain('compacted topic')
})

test("two groups' letters of a compacted topic are all redriven, however far apart they are", async () => {
  const { walrus } = await openLog()
  const topic = await walrus.topic<number>('states', { codec: 'json', cleanup: 'compact' })
  await Promise.all(Array.from({ length: 150 }, (_, value) => topic.append(value, { key: `k${value}` })))
  for (const group of ['g', 'other'])
    await topic.consumer(group, ONCE).each(() => Promise.reject(new Error('no')), { parallel: 50, deadLetters: 'dead' })
  const dead = await walrus.topic('dead')
  for (const dryRun of [true, false]) expect(await dead.redrive({ dryRun })).toEqual({ redriven: 300, skipped: 0 })
  expect(await valuesIn(topic)).toHaveLength(300)
})

test("a redrive's preview counts the letters whose ids other jobs have taken", async () => {
  const { walrus, run } = await openConsole()
  const queue = await walrus.queue<boolean>('q')
  queue.work((fails) => (fails ? Promise.reject(new Error('no')) : undefined), { deadLetters: 'dead' })
  await queue.addAll(['a', 'b', 'c'].map((id) => ({ id, input: true })))
  await expect.poll(() => queue.counts()).toMatchObject({ failed: 3 })
  await queue.remove('b')
  await queue.add(false, { id: 'c', replace: true })
  expect(await run('planRedrive', { topic: 'dead' })).toMatchObject({ report: { redriven: 3 }, taken: 1 })
})

test.for(['jobs', 'letters'])(
  '%s are grouped by a few servers, not by many, and a late cause is not crowded out',
  async (kind) => {
    const { walrus, run } = await openConsole()
    const word = (at: number): string => [...String(at)].map((digit) => 'abcdefghij'[Number(digit)]).join('')
    const errors = [
      ...[5432, 5432, 5432, 6379, 6379].map((port) => `connect ECONNREFUSED 10.0.0.1:${port}`),
      ...Array.from({ length: 200 }, (_, at) => `getaddrinfo ENOTFOUND ${word(at)}.example.org`),
      ...Array.from({ length: kind === 'jobs' ? 10_100 : 1100 }, (_, at) => `no user ${word(at)}`),
      ...Array(300).fill('the signing key is missing'),
    ]
    const queue = await walrus.queue<string>('q')
    await queue.addAll(errors.map((input) => ({ input })))
    const options = { parallel: 500, onFailed() {}, deadLetters: kind === 'jobs' ? undefined : 'dead' }
    const worker = queue.work((error) => Promise.reject(new Error(error)), options)
    await expect.poll(() => queue.counts()).toMatchObject({ failed: errors.length })
    await worker.close()
    const {
      groups,
      errors: listed = groups,
      end,
      countedAt,
    } = await (kind === 'jobs' ? run('failures', { queue: 'q' }) : run('deadLetters', { topic: 'dead' }))
    expect(listed.slice(0, 4)).toMatchObject([
      { count: 300, pattern: 'Error: the signing key is missing' },
      { count: 200, pattern: 'Error: getaddrinfo ENOTFOUND <server>' },
      { count: 3, pattern: 'Error: connect ECONNREFUSED 10.0.0.1:5432' },
      { count: 2, pattern: 'Error: connect ECONNREFUSED 10.0.0.1:6379' },
    ])
    const [, { pattern }] = listed
    const done = await (kind === 'jobs'
      ? run('retryJobs', { queue: 'q', pattern, end, countedAt })
      : run('discard', { topic: 'dead', pattern }))
    expect(done.retried ?? done.discarded).toBe(200)
  },
)

test('the dry run of a redrive finds a full buffer in a read-only log too', async () => {
  const { walrus, dir } = await openLog()
  await (await failOne(walrus, { bufferBytes: 1024 })).append('x'.repeat(2000))
  await using reader = await Walrus.open(dir, { readOnly: true })
  const dead = await reader.topic('dead')
  expect(await dead.discard({ dryRun: true })).toEqual({ discarded: 1, skipped: 0 })
  await expect(dead.redrive({ dryRun: true, waitMs: 0 })).rejects.toThrow('rows/0 has reached its share')
})

test('a redrive that fills a buffer stops, and the next one repeats no letter', async () => {
  const { walrus } = await openLog()
  const topic = await walrus.topic<string>('rows', { bufferBytes: 20_000, codec: 'utf8' })
  const values = Array.from({ length: 60 }, (_, at) => String(at).padStart(1000))
  const failing = topic.consumer('g')
  void failing.each(() => Promise.reject(new Error('no')), { deadLetters: 'dead' })
  for (const value of values) await walrus.transaction((tx) => tx.append(topic, value))
  await topic.caughtUp('g')
  await failing.close()
  const dead = await walrus.topic('dead')
  await expect(dead.redrive({ waitMs: 50 })).rejects.toThrow(/rows\/0 .* slowest group is "g".* stopped after \d+ dead/)
  await expect(dead.redrive({ dryRun: true, waitMs: 50 })).rejects.toMatchObject({ code: 'TOPIC_FULL' })
  const handled: string[] = []
  await using consumer = topic.consumer('g')
  void consumer.each(({ value }) => void handled.push(value))
  await dead.redrive()
  await topic.caughtUp('g')
  expect(handled).toEqual(values)
})

test('a topic that gets its first dead letter after an ordinary record is recognized', { tags: 'deep' }, async () => {
  const { walrus, run } = await openConsole()
  await (await walrus.topic('dead', { codec: 'json' })).append('ordinary')
  await expect.poll(() => run('overview')).toMatchObject({ covered: 1, topics: [{ kind: 'topic' }] })
  await failOne(walrus)
  const kindOf = async () => (await run('overview')).topics.find(({ name }: { name: string }) => name === 'dead').kind
  await expect.poll(kindOf, { interval: 500 }).toBe('dead letters')
})

describe.skipIf(!hasChromium).for(Object.entries(PLACES))('the page of %s', ([, open]) => {
  test('previews a reset with the records that were handled out of order', async () => {
    const { walrus, url } = await open()
    await handleOutOfOrder(walrus)
    const page = await browse(`${url}#/group?topic=orders&group=charge`)
    await page.getByLabel('Move the cursors to').fill('30')
    await act(page, 'Reset', '30 records again, and skip 1.', 'The cursors are moved.')
    expect((await (await walrus.topic('orders')).describeGroup('charge')).lag).toBe(30)
  })

  test('names the sink that holds up a chain of stages', async () => {
    const { walrus, url } = await open()
    const names = ['raw', 'parsed', 'enriched', 'rows']
    const buffers = await Promise.all(names.map((name) => walrus.topic<Uint8Array>(name, { bufferBytes: 1024 })))
    await buffers[3].consumer('warehouse-writer', { checkpoint: 'manual' }).read(1)
    for (const [at, group] of ['parse', 'enrich', 'format'].entries()) {
      const stage = buffers[at].consumer(group)
      stage.transform(({ value }, transaction) => transaction.append(buffers[at + 1], value)).catch(() => {})
      await stage.ready()
    }
    const producer = buffers[0].producer()
    // A buffer may be full only until its next trim, so the appends go on.
    let isFilling = true
    const filling = (async () => {
      for (; isFilling; await setTimeout(20))
        await producer.append(new Uint8Array(2000)).catch(({ code }) => expect(code).toBe('TOPIC_FULL'))
    })()
    onTestFinished(() => {
      isFilling = false
      return filling
    })
    const page = await browse(url, 1280)
    const cards = page.locator('.concern')
    await shows(cards, /^warehouse-writer has stalled, and holds up 3 stages/)
    await shows(cards, /^warehouse-writer[^\n]*\nWaiting: parse, enrich, format\. Full: rows(, \w+){3}\.$/)
    expect(await clipped(page)).toEqual([])
    await shows(page.getByRole('region', { name: 'Flow' }), /buffer · \d+% full.*waits for room.*holds up 3 stages/s)
    await visit(page, 'group?topic=raw&group=parse')
    await shows(page, 'Its output parsed is full, because warehouse-writer is behind on rows.')
  })

  test('lists the queue with the most failures first, and opens a group of them as a list', async () => {
    const { walrus, url } = await open()
    for (const [name, ports] of [
      ['a', [1]],
      ['b', [1]],
      ['z', [5432, 5432, 6379]],
    ] as const) {
      const queue = await walrus.queue<number>(name)
      queue.work((port) => Promise.reject(new Error(`connect ECONNREFUSED 10.0.0.1:${port}`)), { onFailed() {} })
      await queue.addAll(ports.map((input) => ({ input })))
      await expect.poll(() => queue.counts()).toMatchObject({ failed: ports.length })
    }
    const page = await browse(url)
    await shows(page.locator('.concern'), /^3 failed jobs in z.*in a.*in b/s)
    await shows(page.getByRole('region', { name: 'Queues' }), /\nz\s.*\na\s.*counted in full since/s)
    await visit(page, 'queue?topic=z&state=failed')
    await act(row(page, 'By error', '6379'), 'Retry these', '1 failed job', 'Retried 1 job.')
    await row(page, 'By error', '6379').waitFor()
    await row(page, 'By error', '5432').getByRole('link').click()
    await shows(page.getByRole('region', { name: 'Failed jobs' }), /2 jobs(?!.*6379)/s)
  })
})

describe.skipIf(!hasChromium)('the page', () => {
  test('says who would not get a redriven letter, and refuses one for a full buffer', async () => {
    const { walrus, url } = await openConsole()
    const topic = await failOne(walrus, { bufferBytes: 1024 })
    await topic.deleteGroup('g')
    const page = await browse(`${url}#/record?topic=dead&partition=0&offset=0`)
    const dialog = page.getByRole('dialog')
    await button(page.locator('main'), 'Redrive').click()
    await shows(dialog, /^dead\s.*The group g of rows no longer exists/s)
    await topic.append('x'.repeat(2000))
    await expect.poll(async () => (await topic.stats()).buffer!.fill).toBeGreaterThan(1)
    await button(dialog, 'Redrive').click()
    await shows(dialog, 'rows/0 has reached its share of bufferBytes')
    await visit(page, 'topics')
    await dialog.waitFor({ state: 'hidden' })
    await shows(page, /rows\s+\d+% full/)
  })

  test('refuses a reset if the group has moved on since its preview', async () => {
    const { walrus, url } = await openConsole()
    const topic = await walrus.topic<number>('orders', { codec: 'json' })
    const handleOne = () => topic.append(1).then(() => topic.consumer('charge', ONCE).each(() => {}))
    await handleOne()
    const page = await browse(`${url}#/group?topic=orders&group=charge`)
    await page.getByLabel('Move the cursors to').fill('end')
    await button(page.locator('main'), 'Reset').click()
    await shows(page.getByRole('dialog'), '0 records again')
    await handleOne()
    await button(page.getByRole('dialog'), 'Reset').click()
    await shows(page.getByRole('dialog'), 'nothing was changed')
    expect((await topic.describeGroup('charge')).lag).toBe(0)
  })

  test('resumes a group whose records cannot be counted, and resets one whose second count stops early', async () => {
    const { walrus, url } = await openConsole()
    await handleOutOfOrder(walrus)
    await (await walrus.topic('orders')).pauseGroup('charge')
    const page = await browse(`${url}#/group?topic=orders&group=charge`)
    onTestFinished(() => page.unrouteAll())
    await page.route(/call=planReset/, (route) => route.abort(), { times: 1 })
    await act(page, 'Resume', 'up to 1 record waiting', 'The group is resumed.')
    await page.getByLabel('Move the cursors to').fill('30')
    await button(page.locator('main'), 'Reset').click()
    await shows(page.getByRole('dialog'), '30 records again')
    await page.route(/call=planReset/, async (route) => {
      const response = await route.fetch()
      await route.fulfill({ response, body: (await response.text()).replace('"isExact":true', '"isExact":false') })
    })
    await button(page.getByRole('dialog'), 'Reset').click()
    await expect.poll(() => page.evaluate('window.done')).toBe('The cursors are moved.')
  })

  test('follows a chain of full buffers through a handler that appends by itself', { tags: 'deep' }, async () => {
    const { walrus, url } = await openConsole()
    const [raw, rows] = await Promise.all(
      ['raw', 'rows'].map((name) => walrus.topic<Uint8Array>(name, { bufferBytes: 1024 })),
    )
    await rows.createGroup('writer')
    await rows.append(new Uint8Array(2000))
    await raw.append(new Uint8Array(2000))
    await using stage = raw.consumer('parse')
    void stage.each(({ value }) => rows.append(value))
    await shows(
      (await browse(url)).locator('.concern'),
      /^writer has stalled, and holds up 1 stage.*Full: rows, raw\.$/s,
    )
  })

  test('says that a queue waits for room, and shows one card for a full buffer whose group retries', async () => {
    const { walrus, url } = await openConsole()
    const rows = await walrus.topic<Uint8Array>('rows', { bufferBytes: 1024 })
    await rows.append(new Uint8Array(2000))
    await using sink = rows.consumer('writer')
    void sink.each(() => Promise.reject(new Error('down')), { retryMs: [DAY_MS] })
    const queue = await walrus.queue<number>('q')
    await using _worker = queue.work(() => rows.append(new Uint8Array(1)).then(() => null))
    await queue.add(1)
    const page = await browse(url)
    await shows(
      page.locator('.concern'),
      /^rows is full.*writer is retrying 1 record.*q waits for room.*rows\/0 has reached/s,
    )
    expect(await page.locator('.concern').count()).toBe(2)
  })

  test('says that the application has no console, if only its files can be read', async () => {
    const { walrus, dir } = await openLog()
    await (await walrus.topic('rows', { codec: 'json' })).append(1)
    await using reader = await Walrus.open(dir, { readOnly: true })
    const { url } = await serve(walrus, reader)
    await shows(await browse(url), `runs as process ${process.pid}, but has no console that answers`)
  })

  test('does not promise to fail a record whose consumer has no dead letters', async () => {
    const { walrus, url } = await openConsole()
    const topic = await walrus.topic<string>('rows', { codec: 'json' })
    await topic.append('bad')
    await using consumer = topic.consumer('g')
    void consumer.each(() => Promise.reject(new Error('no')), { retryMs: [DAY_MS] })
    await consumer.ready()
    const page = await browse(`${url}#/group?topic=rows&group=g`)
    await button(page.locator('main'), 'Fail now').click()
    await shows(page.getByRole('dialog'), 'offset 0 of partition 0 of rows cannot become a dead letter')
    expect(await button(page.getByRole('dialog'), 'Fail now').isDisabled()).toBe(true)
  })

  test("trims a job's id, keeps the span in the URL and the focus in the filter, and says that the queue is paused", async () => {
    const { walrus, url } = await openConsole()
    const queue = await walrus.queue<number>('q')
    await queue.add(1, { id: 'later', afterMs: DAY_MS })
    await queue.add(2, { id: 'bad' })
    const worker = queue.work(() => Promise.reject(new Error('no paper')), { onFailed() {} })
    await expect(queue.result('bad')).rejects.toThrow('no paper')
    await worker.close()
    await queue.pause()
    const page = await browse(`${url}#/queue?topic=q&state=failed`)
    await page.getByText('Last day').click()
    await expect.poll(() => page.url()).toContain('span=')
    await page.getByLabel('Filter by error').fill('paper')
    await page.keyboard.press('Enter')
    await shows(page.getByRole('region', { name: 'Failed jobs' }), /1 job\s+Retry these/)
    expect(await page.evaluate('document.activeElement.value')).toBe('paper')
    await act(
      page.getByRole('region', { name: 'Failed jobs' }),
      'Retry these',
      /1 failed job of q.*is paused/s,
      'Retried 1 job.',
    )
    await page.getByLabel('Find a job by its id').fill(' later ')
    await page.keyboard.press('Enter')
    await shows(page, /later.*delayed/s)
    await act(page, 'Run now', 'The queue is paused', 'The job is due now.')
  })

  test('searches again when the same search is submitted', async () => {
    const { walrus, url } = await openConsole()
    const topic = await walrus.topic<string>('rows', { codec: 'json' })
    const page = await browse(`${url}#/topic?topic=rows&key=late`)
    await shows(page, 'Complete. 0 found')
    await topic.append('first', { key: 'late' })
    await button(page, 'Search').click()
    await shows(page, 'Complete. 1 found')
    await page.getByLabel('Find a key').fill('late')
    await page.getByLabel('Find a key').press('Enter')
    await shows(page, /Key\s+late.*Complete.*first/s)
    await topic.append('second', { key: 'late' })
    await page.getByLabel('Find a key').press('Enter')
    await shows(page, 'second')
  })
})
