// The on-call commands, with and without a running application.

import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import path from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { listenConsole, Walrus } from 'walrus-log'
import { Bucket } from '../../../test/runbook/bucket.js'
import { reservePort } from '../../cluster/test/support/ports.js'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { call } from '../../console/test/support/http.js'
import { DAY_MS, openLog, PATIENT, startIncident, UNLUCKY, valuesIn } from '../../console/test/support/logs.js'
import { startWalrus, walrus } from './support/walrus-command.js'

/** `line` is split at spaces. Pass arguments that contain spaces as `words`. */
function commandsOn(dir: string) {
  const run = (line: string, ...words: string[]) => walrus([...line.split(' '), ...words, '--dir', dir])
  const text = async (line: string, ...words: string[]): Promise<string> => {
    const { code, stdout, stderr } = await run(line, ...words)
    expect(code, `${line}: ${stderr}`).toBe(0)
    return stdout
  }
  return {
    run,
    text,
    json: async (line: string, ...words: string[]) => JSON.parse(await text(line, ...words, '--json')),
  }
}

const locked = (why: RegExp) => ({ code: 1, stdout: '', stderr: expect.stringMatching(`^LOCKED: .*${why.source}`) })

test('the commands find and repair a missing invoice while the application runs', { tags: 'deep' }, async () => {
  const { walrus: log, dir } = await openLog()
  const { billing, pending, invoiced, reminded, released, settled } = await startIncident(log)
  await using _console = await listenConsole(log)
  const { run, text, json } = commandsOn(dir)

  expect((await json('group list orders')).groups).toMatchObject([
    {
      ...{ group: 'invoicing', lag: 0, members: [{ name: 'invoicer', pid: process.pid }] },
      pendingDeadLetters: [{ topic: 'orders.dead', count: 5 }],
    },
  ])
  expect(await text('group list')).toContain(
    `Dead letters are pending in orders.dead; 'walrus dead-letters orders.dead --dir ${dir}'`,
  )
  expect(await json(`find ${UNLUCKY}`)).toMatchObject({ dir, end: 'complete', timeline: { length: 9 } })
  expect(await text(`find ${UNLUCKY}`)).toMatch(/\(pending\).*\n +invoicing gave up on orders \S+ Error: no tax rate/)
  expect(await run('find nobody')).toMatchObject({ code: 1, stdout: '', stderr: expect.stringMatching(/^found 0 in/) })
  const { errors, letters } = await json('dead-letters orders.dead')
  expect(errors).toMatchObject([
    { example: expect.stringContaining('no tax rate'), topic: 'orders', group: 'invoicing', count: 3 },
    { example: expect.stringContaining('has no amount'), count: 2 },
  ])
  expect(await json('reminder list customers --only failing')).toMatchObject({
    ...{ dir, topic: 'customers', pending: 2, failing: 1 },
    reminders: [{ key: UNLUCKY, name: 'payment', error: expect.stringContaining('mailbox full') }],
  })

  billing.fix()
  const report = { dir, topic: 'orders.dead', skipped: 0 }
  expect(await json('redrive orders.dead --dry-run')).toEqual({ ...report, dryRun: true, redriven: 5 })
  expect(await run('redrive orders.dead --key nobody')).toMatchObject({ code: 1 })
  for (const line of ['discard orders.dead', 'discard orders.dead --all --offset 0'])
    expect(await run(line)).toMatchObject({ code: 2, stdout: '' })
  expect(await pending()).toBe(5)
  expect(await json('redrive orders.dead --key c12@example.org')).toEqual({ ...report, redriven: 1 })
  expect(await json('redrive orders.dead --error', errors[0].pattern)).toEqual({ ...report, redriven: 2 })
  await settled()
  expect([await pending(), await invoiced()]).toEqual([2, [1001, 1002, 1003, 1004, 1005]])
  const { offset } = letters.find(({ key }: { key: { text: string } }) => key.text === 'c18@example.org')
  expect(await json(`discard orders.dead --offset ${offset}`)).toEqual({ ...report, discarded: 1 })
  expect(await text('dead-letters orders.dead')).toMatch(/^1 dead letter pending.*c44@example\.org/s)
  expect(await json('discard orders.dead --all')).toEqual({ ...report, discarded: 1 })
  expect(await pending()).toBe(0)

  const lineCount = async (flags: string) => (await text(`read orders ${flags}`)).split('\n').length - 1
  expect([await lineCount(`--key ${UNLUCKY} --redriven`), await lineCount(`--key ${UNLUCKY}`)]).toEqual([5, 3])

  const entity = { dir, topic: 'customers', key: PATIENT }
  expect(await json(`reminder run customers ${PATIENT} payment`)).toEqual({ ...entity, name: 'payment', isDue: true })
  await expect.poll(reminded).toBe(2)
  expect(await run(`reminder run customers ${PATIENT} other`)).toMatchObject({ code: 1, stdout: '' })
  expect(await json(`entity delete customers ${PATIENT}`)).toEqual({ ...entity, deleted: true })
  expect(await run(`entity delete customers ${PATIENT}`)).toMatchObject({ code: 1, stdout: '' })

  const { records } = await json(`scheduled list orders --key ${UNLUCKY}`)
  expect(records).toMatchObject([{ key: { text: UNLUCKY }, value: { form: 'json', text: '{"order":1}' } }])
  const [{ id }] = records
  expect(await json('scheduled cancel orders', id)).toEqual({ dir, topic: 'orders', id, cancelled: true })
  expect(await run('scheduled cancel orders', id)).toMatchObject({ code: 1, stdout: '' })

  const [reports, sweeps] = await Promise.all(['reports', 'sweeps'].map((name) => log.topic(name, { codec: 'utf8' })))
  const odd = '--\x1b[2J\n\u202e'.padEnd(256, 'x')
  const escaped = String.raw`--\u001b[2J\u000a\u202e${'x'.repeat(248)}`
  const calendar = { cron: '0 2 1 * *', timeZone: 'Europe/Berlin', missed: 'each' } as const
  await reports.schedule('report', { id: odd, key: 'k', ...calendar, at: Date.UTC(2100, 0, 1) })
  await reports.schedule('once', { id: 'once', afterMs: 2 * DAY_MS })
  const lastAt = Date.now()
  await sweeps.schedule('sweep', { id: 'daily', everyMs: DAY_MS, at: lastAt })
  await expect.poll(() => valuesIn(sweeps)).toEqual(['sweep'])
  await expect.poll(async () => (await sweeps.scheduled()).records[0].lastAt).toBe(lastAt)
  const daily = { topic: 'sweeps', id: 'daily', everyMs: DAY_MS, missed: 'one', dueAt: lastAt + DAY_MS, lastAt }
  const monthly = { topic: 'reports', id: odd, ...calendar, dueAt: Date.UTC(2100, 0, 1, 1) }
  expect(await json('scheduled list --recurring')).toMatchObject({ count: 2, records: [daily, monthly], failures: [] })
  expect(await json('scheduled list --limit 2')).toMatchObject({ count: 3, records: [daily, { id: 'once' }] })
  const schedule = '0 2 1 * * (Europe/Berlin)'
  const rows = (await text('scheduled list --recurring')).split('\n').map((line) => line.split(/ *│ */).slice(1, -1))
  expect(rows.filter((cells) => cells.length > 0).slice(1)).toEqual([
    ['sweeps', 'daily', 'every 1 d', new Date(daily.dueAt).toJSON(), new Date(lastAt).toJSON(), 'one'],
    ['reports', escaped, schedule, '2100-01-01T01:00:00.000Z', 'never', 'each'],
  ])
  expect(await text('scheduled list reports --key k')).toBe(
    `2 records scheduled for reports\n${escaped}  2100-01-01T01:00:00.000Z  recurring: ${schedule}  k  report\n`,
  )
  expect(await json('scheduled pause sweeps daily')).toEqual({ dir, topic: 'sweeps', id: 'daily', isFound: true })
  expect(await text('scheduled list sweeps')).toContain('daily  paused  recurring')
  expect(await text('scheduled resume sweeps daily')).toBe('Record daily of sweeps is resumed\n')
  expect(await run('scheduled pause reports once')).toMatchObject({ code: 1, stdout: '' })
  const onOdd = (verb: string) => walrus(['scheduled', verb, '--dir', dir, 'reports', '--', odd])
  expect(await onOdd('run')).toMatchObject({
    code: 0,
    stdout: `Record ${escaped} of reports runs now; if it recurs, its schedule is unchanged\n`,
  })
  expect(await json('scheduled run reports once')).toEqual({ dir, topic: 'reports', id: 'once', isDue: true })
  await expect.poll(() => valuesIn(reports)).toEqual(['report', 'once'])
  expect(await json('scheduled list reports --recurring')).toMatchObject({ count: 1, records: [monthly] })
  expect(await onOdd('cancel')).toMatchObject({ code: 0 })
  expect(await onOdd('run')).toMatchObject({ code: 1, stdout: '', stderr: expect.stringContaining(escaped) })

  expect(await run('group reset orders invoicing --to end')).toMatchObject({
    code: 1,
    stderr: expect.stringMatching(/^GROUP_ACTIVE/),
  })
  expect(await json('group pause orders invoicing')).toMatchObject({ dir, group: 'invoicing', isPaused: true })
  await released()
  await billing.order(PATIENT, 'DE', 1)
  expect(await text('group list orders')).toContain('invoicing (paused)')
  await json('group reset orders invoicing --to end')
  await billing.order(PATIENT, 'DE', 1)
  expect(await json('group resume orders invoicing')).toMatchObject({ isPaused: false })
  await settled()
  expect(await invoiced()).toEqual([1001, 1002, 1003, 1004, 1005, 1009])
})

test('each command in docs/guide/not-handled.md succeeds while the application runs', async () => {
  const { walrus: log, dir } = await openLog()
  const { released } = await startIncident(log)
  await using _console = await listenConsole(log)
  const { letters } = await (await log.topic('orders.dead')).deadLetters({ error: 'has no amount' })
  const stuck = await log.topic('stuck', { codec: 'json' })
  await stuck.append(1)
  await using consumer = stuck.consumer('invoicing')
  void consumer.each(() => Promise.reject(new Error('no answer')), { retryMs: () => DAY_MS, deadLetters: 'stuck.dead' })
  await expect.poll(() => consumer.stats().retrying).toBe(1)
  const page = readFileSync(new URL('../../../docs/guide/not-handled.md', import.meta.url), 'utf8')
  const lines = [...page.matchAll(/^walrus ([^#>\n]*)/gm)].map(([, line]) => line)
  expect(lines.length).toBeGreaterThan(10)
  for (const line of lines) {
    const own = /^group (in-flight|retry|fail)/.test(line)
      ? line.replace('orders', 'stuck').replace(/--offset \d+/, '--offset 0')
      : line.replace(/--offset \d+/, `--offset ${letters[0].record.offset}`)
    const words = [...own.matchAll(/'(.*?)'|\S+/g)].map(([word, quoted]) => quoted ?? word)
    const { code, stdout, stderr } = await walrus([...words, '--dir', dir])
    if (line.startsWith('group in-flight')) expect(stdout).toMatch(/0\/0 .* retrying .*0\/0: Error: no answer/s)
    expect(code, `${line}: ${stderr}`).toBe(0)
    if (line.startsWith('group pause')) await released()
  }
})

test('topics are created, filled, consumed, trimmed and deleted in the running application', async () => {
  const { walrus: log, dir } = await openLog()
  await using _console = await listenConsole(log)
  const { run, text, json } = commandsOn(dir)
  const file = path.join(temporaryDirectory(), 'rows.ndjson')
  writeFileSync(file, '{"n":0}\n{"n":1}\nbroken\n{"n":2}\n')

  expect(await json('topic create rows --codec json --retention-ms 86400000')).toMatchObject({ created: true })
  await json('topic alter rows --retention-records 1000')
  const topic = await log.topic('rows', { create: false })
  expect(topic.config.retention).toEqual({ ms: 86_400_000, records: 1000 })
  const ingested = await run('ingest --topic rows --partitions 1 --producers 1 --json', file)
  expect([ingested.code, ingested.stderr]).toEqual([1, expect.stringContaining('rows.ndjson:3: ')])
  expect(JSON.parse(ingested.stdout)).toMatchObject({ records: 3, rejected: 1, verified: true })
  expect(await valuesIn(topic)).toEqual([{ n: 0 }, { n: 1 }, { n: 2 }])
  expect(await walrus(['ingest', '-', '--topic', 'rows', '--dir', dir], '{"n":3}\n')).toEqual(
    locked(/save the input as a file/),
  )

  expect(await text('read rows --group g --values --from 1 --limit 1')).toBe('{"n":1}\n')
  expect(await text('read rows --group g --values --checkpoint 5')).toBe('{"n":2}\n')
  expect(await text('read rows --group g --values')).toBe('')
  await json('group delete rows g')
  expect(await topic.groups()).toEqual([])
  await json('trim rows --before 2')
  expect(await valuesIn(topic)).toEqual([{ n: 2 }])
  expect(await json('delete rows')).toEqual({ dir, topic: 'rows', records: 1 })
  expect((await log.topics()).map(({ name }) => name)).not.toContain('rows')
})

test('two commands that read as the same group through the application print each record only once between them', async () => {
  const { walrus: log, dir } = await openLog()
  await using _console = await listenConsole(log)
  const numbers = Array.from({ length: 200 }, (_, n) => n)
  const producer = (await log.topic('t', { codec: 'json', partitions: 2 })).producer()
  await Promise.all(numbers.map((n) => producer.append(n, { key: `k${n}` })))
  const read = () => commandsOn(dir).text('read t --group g --values')
  // A third read picks up any partition that a rebalance assigned to a member that had already finished.
  const printed = [...(await Promise.all([read(), read()])), await read()].join('')
  expect(
    printed
      .split('\n')
      .slice(0, -1)
      .map(Number)
      .sort((a, b) => a - b),
  ).toEqual(numbers)
})

test('a LOCKED error explains why the application cannot run the command', async () => {
  const { walrus: log, dir } = await openLog()
  const topic = await log.topic('t', { codec: 'utf8' })
  await topic.producer().append('a')
  await topic.consumer('g', { follow: false }).each(() => {})
  const { run, json } = commandsOn(dir)
  const file = path.join(temporaryDirectory(), 't.txt')
  writeFileSync(file, 'b\n')
  const changes = [
    ...['group pause t g', 'group resume t g', 'group reset t g --to start', 'group delete t g', 'read t --group g'],
    ...[
      'redrive t',
      'discard t --all',
      'scheduled cancel t 1',
      'scheduled run t 1',
      'reminder run t k r',
      'entity delete t k',
    ],
    ...['topic create u', 'topic alter t --partitions 2', 'trim t --before end', 'delete t', `ingest ${file}`],
  ]
  for (const line of changes) expect(await run(line), line).toEqual(locked(/call listenConsole\(walrus\)/))
  const readOnly = await listenConsole(log, { readOnly: true })
  for (const line of changes.slice(4, 6)) expect(await run(line), line).toEqual(locked(/its console is read-only/))
  const noteFile = path.join(log.directory, '.console')
  const { lock } = JSON.parse(readFileSync(noteFile, 'utf8'))
  await readOnly.close()

  const other = createServer((_request, response) => response.end('{"result":{}}'))
  await once(other.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => other.close().closeAllConnections())
  const noteOf = (pid: number, port: number, ofLock = lock) =>
    JSON.stringify({ pid, url: `http://127.0.0.1:${port}/x/`, readOnly: false, lock: ofLock })
  const closedPort = await reservePort()
  for (const [note, why] of [
    [noteOf(process.pid + 1, closedPort), /call listenConsole/],
    [noteOf(process.pid, closedPort), /cannot be reached \(connect ECONNREFUSED/],
    [noteOf(process.pid, (other.address() as AddressInfo).port), /another server has its port/],
    // Simulate a console note that was copied from another log's directory.
    [noteOf(process.pid, closedPort, '0'), /call listenConsole/],
    ['{"pid":', /call listenConsole/],
  ] as const) {
    writeFileSync(noteFile, note)
    expect(await run('group pause t g'), note).toEqual(locked(why))
    expect((await json('group list')).groups, note).toMatchObject([{ group: 'g', lag: 0 }])
  }
  await log.close()
  expect(await json('group pause t g')).toMatchObject({ isPaused: true })
})

test('a command reaches an application that has opened its log by a URL, and does not take the log over', {
  tags: 'deep',
}, async () => {
  const { env } = await new Bucket().listen(onTestFinished)
  const url = 's3://bucket/shop'
  const program = `import { listenConsole, Walrus } from ${JSON.stringify(new URL('../../../dist/index.js', import.meta.url))}
    const walrus = await Walrus.open(${JSON.stringify(url)})
    const topic = await walrus.topic('t', { codec: 'utf8' })
    await topic.producer().append('a')
    await topic.consumer('g', { follow: false }).each(() => {})
    await topic.schedule('job', { id: 'job', everyMs: 86_400_000 })
    await listenConsole(walrus)
    console.error('ready')
    for await (const _ of process.stdin);
    console.log((await topic.describeGroup('g')).isPaused, (await topic.producer().append('b')).offset)
    await walrus.close()`
  const TMPDIR = temporaryDirectory()
  const commandFile = path.join(TMPDIR, 'application.mjs')
  writeFileSync(commandFile, program)
  const application = startWalrus([], { commandFile, env: { ...env, TMPDIR } })
  await application.waitForStderr('ready')
  expect(
    await startWalrus(['group', 'pause', 't', 'g', '--dir', url], { env: { ...env, TMPDIR } }).ended,
  ).toMatchObject({
    code: 0,
    stdout: 'Paused group g of topic t, with a lag of 0\n',
  })
  const listed = await startWalrus(['scheduled', 'list', '--recurring', '--dir', url], { env: { ...env, TMPDIR } })
    .ended
  expect(listed).toMatchObject({ code: 0, stdout: expect.stringMatching(/job +│ every 1 d/) })
  application.child.stdin!.end()
  expect(await application.ended).toEqual({ code: 0, stdout: 'true 1\n', stderr: 'ready\n' })
})

test('walrus console holds no lock, and runs its actions in whichever process has the log open', async () => {
  const { walrus: first, dir } = await openLog()
  const written = await first.topic('t', { codec: 'utf8' })
  await written.producer().append('a')
  await written.consumer('g', { follow: false }).each(() => {})
  await first.close()
  const command = startWalrus(['console', '--dir', dir, '--json'])
  await expect.poll(() => command.output.stdout).toContain('\n')
  const { url } = JSON.parse(command.output.stdout)
  const group = { topic: 't', group: 'g' }
  expect((await call(url, 'pauseGroup', group)).result.isPaused).toBe(true)

  await using log = await Walrus.open(dir, { writers: 'inline' })
  const topic = await log.topic('t')
  await topic.producer().append('b')
  expect((await call(url, 'records', { topic: 't' })).result.records).toHaveLength(2)
  expect(await call(url, 'resumeGroup', group)).toMatchObject({ status: 409, error: { code: 'LOCKED' } })
  await using _console = await listenConsole(log)
  expect((await call(url, 'resumeGroup', group)).status).toBe(200)
  expect((await topic.describeGroup('g')).isPaused).not.toBe(true)
  expect((await call(url, 'process')).result.own.pid).toBe(process.pid)
  command.child.kill('SIGINT')
  expect(await command.ended).toMatchObject({ code: 0, stderr: '' })
})

test('walrus console tells an application that does not answer from one that has gone', { tags: 'deep' }, async () => {
  const { walrus: log, dir } = await openLog()
  const noteFile = path.join(log.directory, '.console')
  const own = await listenConsole(log)
  const note = JSON.parse(readFileSync(noteFile, 'utf8'))
  await own.close()
  const silent = createServer(() => {})
  await once(silent.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => silent.close().closeAllConnections())
  const command = startWalrus(['console', '--dir', dir, '--json'])
  await expect.poll(() => command.output.stdout).toContain('\n')
  const silentPidAt = async (port: number) => {
    writeFileSync(noteFile, JSON.stringify({ ...note, url: `http://127.0.0.1:${port}/x/` }))
    return (await call(JSON.parse(command.output.stdout).url, 'overview')).result.silentPid
  }
  expect(await silentPidAt((silent.address() as AddressInfo).port)).toBe(process.pid)
  expect(await silentPidAt(await reservePort())).toBeUndefined()
  command.child.kill('SIGINT')
  await command.ended
})

test('walrus read accepts filters and --to, and does not truncate records when its output is a pipe', async () => {
  const { walrus: log, dir } = await openLog()
  const producer = (await log.topic('t', { codec: 'json' })).producer()
  for (let n = 0; n < 6; n++) {
    const value = { n, customer: { id: n % 3 }, note: `${'.'.repeat(300)}${n < 4 ? 'early' : 'late'}` }
    await producer.append(value, { key: `k${n % 2}`, timestamp: Date.UTC(2026, 0, 1 + n) })
  }
  await log.close()
  const { run, text } = commandsOn(dir)
  for (const [flags, numbers] of [
    ['--key k1', [1, 3, 5]],
    ['--key k1 --limit 2', [1, 3]],
    ['--grep late', [4, 5]],
    ['--grep l.te', []],
    ['--where customer.id=1', [1, 4]],
    ['--where customer.id=1 --where n=4', [4]],
    ['--key k0 --grep early --from 1', [2]],
    ['--to 2', [0, 1]],
    ['--from 2026-01-02 --to 2026-01-04', [1, 2]],
    ['--group g --to 2', [0, 1]],
    ['--group g --to 2026-01-04', [2]],
  ] as const) {
    const lines = (await text(`read t --json ${flags}`)).split('\n').slice(0, -1)
    expect(
      lines.map((line) => JSON.parse(line).value.n),
      flags,
    ).toEqual(numbers)
  }
  expect((await text('read t')).match(/(early|late)"\}$/gm)).toHaveLength(6)
  for (const flags of ['--where n', '--to end', '--to 2 --follow', '--key k0 --group g'])
    expect(await run(`read t ${flags}`), flags).toMatchObject({ code: 2, stdout: '' })
})
