// A web process and its workers on a shared log in `./data`. This process is the web process.

import { type ChildProcess, execSync, fork } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import path from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { kill } from '../../packages/cluster/test/shared/sharers.js'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { walrusIn } from '../../packages/command/test/support/walrus-command.js'
import { until } from '../../packages/core/test/support/waiting.js'
import { openShared } from '../support/bundled.js'
import { row, section } from './pages.js'

const frozen = section('runbook.md', "A shared log's owner is frozen")
const jobs = section('runbook.md', 'Jobs wait or fail')
const full = section('full-disk.md', 'Free space on one host')
const damaged = section('runbook.md', 'A log on one host is damaged')
const died = row('A process of a shared log has died')
const unanswered = row('`NO_QUORUM` or `UNKNOWN_OUTCOME`')

function createSite() {
  const cwd = temporaryDirectory()
  const data = path.join(cwd, 'data')
  return {
    data,
    shell: (line: string): string => execSync(line, { cwd, encoding: 'utf8' }).trim(),
    /** Resolves to the output. */
    async run(line: string, code = 0): Promise<string> {
      const result = await walrusIn(cwd, {}, line.split(' ').slice(1))
      expect(result.code, result.stderr).toBe(code)
      return result.stdout + result.stderr
    },
    startWorker(version = 'faulty'): ChildProcess {
      const execArgv = ['--disable-warning=WALRUS_JOB_FAILED']
      const worker = fork(new URL('./worker.js', import.meta.url), [data, version], { execArgv })
      onTestFinished(() => kill(worker))
      return worker
    },
  }
}

/** With a short `timeoutMs`, a call may also time out because the machine is busy. */
const insist = <Result>(call: () => Promise<Result>): Promise<Result> =>
  call().catch((error) =>
    ['NO_QUORUM', 'UNKNOWN_OUTCOME'].includes(error.code) ? insist(call) : Promise.reject(error),
  )

test(`${unanswered.title}: calls continue once it is resumed or ended`, { tags: 'linux' }, async () => {
  const { data, shell, run, startWorker } = createSite()
  const owner = startWorker()
  await once(owner, 'message')
  const web = await openShared(data, { shared: { timeoutMs: 300_000 } })
  const mails = await web.queue('mails')
  await (await web.topic('orders', { codec: 'utf8' })).append('first order')
  const impatient = await insist(() => openShared(data, { shared: { timeoutMs: 1000 } }))
  const impatientMails = await insist(() => impatient.queue('mails'))
  const add = (id: string) => impatientMails.add('hello', { id })

  for (const [id, remedy] of [
    ['resumed', frozen.command('kill -CONT')],
    ['ended', frozen.command('kill -9')],
  ]) {
    owner.kill('SIGSTOP')
    await until(() => /\) T /.test(fs.readFileSync(`/proc/${owner.pid}/stat`, 'latin1')))
    const waiting = mails.add('hello')
    const scrape = web.inspect()
    await expect(add(id)).rejects.toThrow(new RegExp(`^(NO_QUORUM|UNKNOWN_OUTCOME): .* process ${owner.pid}, `))
    expect(await run(frozen.command('walrus stats'))).toContain('orders')
    expect(await run(`${frozen.command('walrus read')} orders`)).toContain('first order')
    expect(await Promise.race([scrape, 'waits'])).toBe('waits')

    const pid = shell(frozen.command('head'))
    expect(pid).toBe(String(owner.pid))
    shell(remedy.replace('PID', pid))
    await Promise.all([waiting, scrape])
    await insist(() => add(id))
  }

  startWorker()
  await expect.poll(() => mails.counts()).toMatchObject({ waiting: 0, running: 0, done: 4 })
})

test(`${died.title}: its job runs again, and fails if it kills five workers`, async () => {
  const { data, run, startWorker } = createSite()
  const mails = await (await openShared(data)).queue('mails')
  const queue = (command: string) =>
    run(jobs.command(`walrus queue ${command}`).replace('QUEUE', 'mails').replace('ID', 'big'))
  await mails.add('crash', { id: 'big' })
  expect(await queue('describe')).not.toContain('process')

  for (let crashes = 0; crashes < 5; crashes++) await once(startWorker(), 'exit')

  const worker = startWorker('fixed')
  await expect(mails.result('big')).rejects.toMatchObject({ code: 'JOB_FAILED' })
  expect(await queue('failures')).toContain(row('Jobs failed with').title.split('`')[1])
  expect(await queue('describe')).toContain(`process ${worker.pid} `)
  await queue('retry QUEUE ID')
  expect(await mails.result('big')).toBe('sent')
})

test('a trim joins a shared log, but a repair needs every process to stop', async () => {
  const { data, run } = createSite()
  const web = await openShared(data)
  const trips = await web.topic('trips', { codec: 'utf8' })
  await trips.appendBatch(['old', 'new'])
  await run(`${full.command('walrus trim')} trips --before 1`)
  expect(await run('walrus read trips --values')).toBe('new\n')

  const repair = `${damaged.command('walrus verify --dir').replace('DIR', './data')} ${damaged.command('--repair skip')}`
  expect(await run(repair, 1)).toContain('LOCKED')
  await web.close()
  await run(repair)
})
