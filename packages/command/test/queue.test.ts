// `walrus queue`, on a closed log and beside an application.

import { expect, onTestFinished, test } from 'vitest'
import { Cluster, listenConsole, Walrus } from 'walrus-log'
import { jobLine, jobLines } from '#command/on-call/queue-text.js'
import { NodeProcesses } from '../../cluster/test/nodes/node-processes.js'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { openLog, startOutage, startQueue } from '../../console/test/support/logs.js'
import { walrus } from './support/walrus-command.js'

const ONE_EACH = { waiting: 1, delayed: 1, running: 1, done: 1, failed: 1, cancelled: 1 }

function commandsOn(...place: string[]) {
  const run = (line: string) => walrus([...line.split(' '), ...place])
  const text = async (line: string): Promise<string> => {
    const { stdout, stderr, code } = await run(line)
    expect(code, stderr).toBe(0)
    return stdout
  }
  return { run, text, json: async (line: string) => JSON.parse(await text(`${line} --json`)) }
}

async function showsAndChanges(application: Walrus, ...place: string[]): Promise<void> {
  const queue = await startQueue(application)
  const { json } = commandsOn(...place)
  expect(await json('queue list')).toMatchObject({
    queues: [{ queue: 'reports', counts: ONE_EACH, workers: [{ pid: process.pid, running: 1 }] }],
  })
  expect((await application.inspect()).log?.queues).toMatchObject([{ counts: ONE_EACH, workers: 1 }])
  expect((await json('queue get reports running')).job.progress.text).toBe('{"page":3}')
  expect(await json('queue pause reports')).toMatchObject({ isPaused: true })
  expect(await json('queue retry reports failed')).toMatchObject({ retried: true })
  expect(await json('queue cancel reports running')).toMatchObject({ cancelled: true })
  expect(await json('queue clear reports delayed')).toMatchObject({ cleared: 1 })
  await expect.poll(() => queue.counts()).toMatchObject({ waiting: 2, delayed: 0, cancelled: 2, isPaused: true })
  expect(await json('queue remove reports done')).toMatchObject({ removed: true })
  expect(await json('queue failures reports')).toMatchObject({ count: 0, groups: [] })
  await json('queue resume reports')
  expect(await queue.result('failed')).toBe('printed')
}

test('a cancelled job whose handler hangs does not look untouched', async () => {
  const dir = temporaryDirectory()
  const application = await Walrus.open(dir, { shared: true })
  onTestFinished(() => application.close())
  const queue = await application.queue('imports')
  const finish = await new Promise<(result: unknown) => void>((onStarted) => {
    queue.work(() => new Promise(onStarted))
    void queue.add({}, { id: 'hung' })
  })
  const { text } = commandsOn('--dir', dir)
  expect(await queue.get('hung')).not.toHaveProperty('isCancelling')
  await text('queue cancel imports hung')
  expect(await queue.get('hung')).toMatchObject({ state: 'running', isCancelling: true })
  for (const line of ['queue get imports hung', 'queue jobs imports running'])
    expect(await text(line)).toContain('cancelled, but its handler has not ended')
  finish(undefined)
  await expect(queue.result('hung')).rejects.toMatchObject({ code: 'JOB_CANCELLED' })
})

test('a saved state is shown, from the service and from the files', async () => {
  const dir = temporaryDirectory()
  const application = await Walrus.open(dir, { shared: true })
  onTestFinished(() => application.close())
  const queue = await application.queue('imports')
  queue.work((_input, { save, postpone }) => save({ row: 7 }).then(() => postpone(3_600_000)))
  await queue.add({}, { id: 'long' })
  await expect.poll(() => queue.counts()).toMatchObject({ delayed: 1 })
  const { text, json } = commandsOn('--dir', dir)
  expect(await text('queue get imports long')).toContain('\nsaved     {"row":7}\n')
  await application.close()
  expect((await json('queue get imports long')).job.saved.text).toBe('{"row":7}')
})

test('it joins a shared log', async () => {
  const dir = temporaryDirectory()
  const application = await Walrus.open(dir, { shared: true })
  onTestFinished(() => application.close())
  await showsAndChanges(application, '--dir', dir)
})

test('it works on a cluster', { tags: 'deep' }, async () => {
  const nodes = new NodeProcesses()
  await nodes.start(1)
  const application = await Cluster.connect(nodes.addresses())
  onTestFinished(() => application.close())
  await showsAndChanges(application, '--cluster', nodes.addresses()[0])
  expect((await commandsOn('--cluster', nodes.addresses()[0]).run('queue pause typo')).code).toBe(2)
})

test("it runs in an application's console", async () => {
  const { walrus: application, dir } = await openLog()
  const server = await listenConsole(application)
  onTestFinished(() => server.close())
  await showsAndChanges(application, '--dir', dir)
})

test('beside an application without a console, it reads the files, and changes nothing', async () => {
  const { walrus: application, dir } = await openLog()
  await startQueue(application)
  const { run, text, json } = commandsOn('--dir', dir)
  const described = await json('queue describe reports')
  expect(described).toMatchObject({ counts: ONE_EACH, oldestRunning: { id: 'running', pid: null } })
  expect(described.workers).toBeUndefined()
  expect(await text('queue describe reports')).toMatch(
    /reports( │ +1){6} │.*│ \? +│.*Workers are not stored.*Oldest running job: running.*concurrencyPerTenant 2/s,
  )
  expect(await text('queue jobs reports failed')).toMatch(
    /^1 failed job in reports\nfailed .*attempts 1 .*paper.*\{"n":1\}\n$/,
  )
  expect(await text('queue get reports failed')).toMatch(
    /tenant +acme\n.*\nstack +Error: no <b>paper<\/b>\\u001b\[2J\n +at /s,
  )
  expect(await text('queue get reports done')).toContain('result    "printed"')
  expect(await text('find done')).toMatch(/job +reports +\(done\) +\{"n":0\}/)
  expect(await run('queue pause reports')).toMatchObject({ code: 1, stderr: expect.stringContaining('listenConsole') })
})

test('it groups failed jobs, lists them in short lines and pages, and retries those that are chosen', async () => {
  const { walrus: application, dir } = await openLog()
  await startOutage(application, 12)
  await application.close()
  const { run, text, json } = commandsOn('--dir', dir)
  const grouped = await text('queue failures mails --limit 2')
  expect(grouped).toMatch(
    /^12 failed jobs in mails\n\n.*server is down.*\n {2}6 jobs, first \S+Z, last \S+Z, group \w+\n {2}such as job mail-\d+\n.*:25\n/,
  )
  expect(grouped).toMatch(/\n2 jobs with other errors\n$/)
  const ofTenant = await run('queue failures mails --tenant <i>z')
  expect(ofTenant.stdout).toContain('bad <b>template</b> $(x)\\u001b')
  expect(ofTenant.stderr).toContain('--group GROUP --tenant TENANT --dir')

  const lengths = async (flags: string) =>
    (await text(`queue jobs mails failed${flags}`)).split('\n').map(({ length }) => length)
  expect(await lengths('')).toHaveLength(14)
  expect(Math.max(...(await lengths('')))).toBeLessThanOrEqual(120)
  expect(Math.max(...(await lengths(' --full')))).toBeGreaterThan(700)
  const first = await run('queue jobs mails failed --tenant acme --limit 4')
  const second = await run(`queue jobs mails failed --tenant acme --limit 4 ${/--after \d+/.exec(first.stderr)}`)
  expect((first.stdout + second.stdout).match(/(?<=^mail-)\d+/gm)).toEqual(['10', '8', '6', '4', '2', '0'])
  expect(second.stderr).toBe('')
  expect(await text('queue get mails mail-0')).toMatch(
    /^id .*\nstate .*\nerror .*\nattempts +1\nduration +[\d.]+ m?s\n/,
  )
  expect(await text('queue describe mails')).toContain('keepFailedMax 200000')

  for (const choice of [
    '',
    ' mail-0 --all',
    ' mail-0 --tenant acme',
    ' --all --error x',
    ' --group a --error x',
    ' --error=',
  ])
    expect((await run(`queue retry mails${choice}`)).code, choice).toBe(2)
  for (const choice of ['--group typo', '--error typo', '--tenant typo'])
    expect(await run(`queue retry mails ${choice}`)).toMatchObject({ code: 1, stdout: '' })
  const [{ key }] = (await json('queue failures mails')).groups
  expect((await json(`queue jobs mails failed --group ${key} --tenant acme`)).jobs).toHaveLength(4)
  expect((await json('queue jobs mails failed --error mailbox')).jobs).toHaveLength(4)
  expect(await run('queue jobs mails failed --group typo')).toMatchObject({ code: 1, stdout: '' })
  expect(await text(`queue retry mails --group ${key} --tenant acme`)).toBe(
    'Retried 4 failed jobs of tenant acme in mails\n',
  )
  expect(await json('queue retry mails --error mailbox')).toMatchObject({ retried: 4 })
  expect(await text('queue remove mails mail-5')).toBe('Removed job mail-5 of mails\n')
  expect(await json('queue retry mails --all')).toMatchObject({ retried: 3 })
  expect((await json('queue describe mails')).counts).toMatchObject({ waiting: 11, failed: 0 })
})

test('it shows why a suspect waits, and ends delays only if asked to', async () => {
  const dir = temporaryDirectory()
  const application = await Walrus.open(dir, { shared: true })
  onTestFinished(() => application.close())
  const queue = await application.queue('q')
  const { run, text, json } = commandsOn('--dir', dir)
  const worker = queue.work(() => Promise.reject(new Error('down')), { retryMs: [86_400_000] })
  await queue.addAll(['a', 'b', 'c', 'd'].map((id) => ({ id, input: id })))
  await expect.poll(() => queue.counts()).toMatchObject({ delayed: 4 })
  await worker.close()
  expect(await run('queue retry q a')).toMatchObject({ code: 1, stderr: expect.stringContaining('add --delayed') })
  expect(await text('queue retry q a --delayed')).toBe('Job a of q is due now\n')
  expect(await run('queue retry q a --delayed')).toMatchObject({ code: 1, stderr: 'q has no delayed job a\n' })
  expect(await json('queue run q b')).toMatchObject({ retried: true })
  for (const choice of ['', ' --group a']) expect((await run(`queue retry q --delayed${choice}`)).code).toBe(2)
  expect((await run('queue retry q --delayed --error typo')).code).toBe(1)
  expect(await text('queue retry q --delayed --all')).toBe('Retried 2 delayed jobs in q\n')
  expect(await queue.counts()).toMatchObject({ waiting: 4, delayed: 0 })

  const suspect = { ...(await json('queue get q a')).job, crashes: 2, isSuspect: true }
  expect(jobLines({ ...suspect, state: 'delayed', dueAt: 0 }, { dir } as never).join('\n')).toMatch(
    /^crashes +2 in a row, so it is a suspect, and is delayed until 1970/m,
  )
  expect(jobLine(suspect, {} as never)).toContain('attempts 1  crashes 2 (suspect)')
})

test('on a closed log, it changes queues, reports what it did not do, and creates nothing', async () => {
  const { walrus: application, dir } = await openLog()
  await application.topic('plain')
  await (await application.queue('q')).addAll(['a', 'b', 'c'].map((id) => ({ id, input: id })))
  await application.close()
  const { run, text, json } = commandsOn('--dir', dir)
  expect(await run('queue jobs q waiting --limit 2')).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('Only 2'),
  })
  expect(await text('queue cancel q a')).toBe('Cancelled job a of q\n')
  expect(await text('queue clear q waiting')).toBe('Cleared 2 waiting jobs of q\n')
  expect(await text('queue pause q')).toBe('Queue q is paused\n')
  expect(await text('queue list')).toContain('q is paused')
  for (const verb of ['get', 'cancel', 'retry', 'remove'])
    expect(await run(`queue ${verb} q b`)).toMatchObject({
      code: 1,
      stdout: '',
      stderr: expect.stringContaining('q has no'),
    })
  for (const line of ['describe typo', 'pause typo', 'clear typo done', 'cancel plain a'])
    expect(await run(`queue ${line}`)).toMatchObject({
      code: 2,
      stderr: expect.stringMatching(/no queue.*there are: q/),
    })
  expect((await run('queue clear q running')).code).toBe(2)

  for (const line of ['topics', 'stats']) {
    expect((await json(line)).topics.map(({ isQueue }: { isQueue?: true }) => isQueue)).toEqual([undefined, true])
    expect(await text(line)).toMatch(/A queue's records are not its jobs; see 'walrus queue list --dir \S+' for q/)
  }
  expect(await text('topic describe q')).toContain('not its jobs')
})
