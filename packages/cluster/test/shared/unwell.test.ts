// An owner that is alive but unwell makes way if another process can do better, and otherwise names the cause.

import { spawn } from 'node:child_process'
import fs from 'node:fs'
import path from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'
import { until } from '../../../core/test/support/waiting.js'
import { valuesOf } from '../support/numbers.js'
import { temporaryDirectory } from '../support/temporary.js'
import { kill, openShared, startSharer } from './sharers.js'

const ROOT = fileURLToPath(new URL('../../../..', import.meta.url))
const SCRIPT = fileURLToPath(new URL('./unwell.js', import.meta.url))
const JSON_VALUES = { codec: 'json' } as const
/** Every second such record begins a segment. */
const large = (number: number): string => String(number).padEnd(3000)
const SMALL_SEGMENTS = { codec: 'utf8', segmentBytes: 4096 } as const

function failingOpens() {
  const file = path.join(temporaryDirectory(), 'fault')
  const fileSystem = `${new URL('./failing-opens.js', import.meta.url)}?${encodeURIComponent(file)}`
  return { options: { fileSystem }, begin: (code: string) => fs.writeFileSync(file, code), end: () => fs.rmSync(file) }
}

const takeoversOf = ({ events }: { events: { type: string; isThisProcess?: boolean }[] }) =>
  events.filter(({ type }) => type === 'owner-changed')

async function startUnwell(directory: string, { ulimit = '-c 0', installed = ROOT, opens = /^open$/ } = {}) {
  const entry = pathToFileURL(path.join(installed, 'dist/index.js')).href
  const words = ['-c', `ulimit ${ulimit} && exec "$@"`, 'sh', process.execPath, SCRIPT, directory, entry]
  const child = spawn('sh', words, { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] })
  onTestFinished(() => kill(child))
  const [outcomes, failures]: string[][] = [[], []]
  child.on('message', ({ outcome, failed }: Record<string, string>) =>
    failed ? failures.push(failed) : outcomes.push(outcome),
  )
  child.on('exit', () => outcomes.push('it exited'))
  const answer = () => until(() => outcomes.length > 0).then(() => outcomes.shift())
  const opening = await answer()
  expect(opening).toMatch(opens)
  return { child, failures, isOpen: opening === 'open', run: (command: string) => child.send(command) && answer() }
}

test.each(['EMFILE', 'EACCES'])('an owner that gets %s makes way, and every append is stored once', async (code) => {
  const [directory, fault] = [temporaryDirectory(), failingOpens()]
  const owner = await openShared(directory, fault.options)
  const healthy = await openShared(directory)
  const topic = await healthy.topic<string>('t', SMALL_SEGMENTS)
  await topic.append(large(0))
  fault.begin(code)
  const values = [1, 2, 3, 4, 5, 6].map(large)
  const appends = await Promise.allSettled(values.map((value) => topic.appendBatch([value])))
  await until(
    () =>
      takeoversOf(healthy).some((event) => event.isThisProcess) &&
      owner.events.some(({ type }) => type === 'task-failed'),
  )
  expect(appends.filter(({ status }) => status === 'rejected')).toEqual([])
  expect(await valuesOf(topic)).toEqual([large(0), ...values])
})

test('a call that the owner lacks the rights for is repeated at its successor', async () => {
  const [directory, fault] = [temporaryDirectory(), failingOpens()]
  await openShared(directory, fault.options)
  const healthy = await openShared(directory)
  fault.begin('EACCES')
  expect(await (await healthy.topic('new', JSON_VALUES)).append(1)).toMatchObject({ offset: 0 })
})

test('an owner without a successor stays, and fails as a plain log does', async () => {
  const [directory, fault] = [temporaryDirectory(), failingOpens()]
  const owner = await openShared(directory, fault.options)
  const topic = await owner.topic<string>('t', JSON_VALUES)
  await topic.append('before')
  fault.begin('EMFILE')
  await expect(owner.topic('new')).rejects.toMatchObject({ code: 'RESOURCE_EXHAUSTED' })
  await topic.append('during')
  expect(takeoversOf(owner)).toEqual([])
})

test('a fault of the disk does not make the owner give up', async () => {
  const [directory, fault] = [temporaryDirectory(), failingOpens()]
  await openShared(directory, fault.options)
  const other = await openShared(directory)
  fault.begin('ENOSPC')
  await expect(other.topic('new')).rejects.toMatchObject({ code: 'DISK_FULL' })
  fault.end()
  await other.topic('new')
  expect(takeoversOf(other)).toEqual([])
})

test('a new process gets in although the owner has no descriptor for its connection', async () => {
  const directory = temporaryDirectory()
  const owner = await startUnwell(directory, { ulimit: '-n 256' })
  expect([await owner.run('append'), await owner.run('leak')]).toEqual(['ok', 'ok'])
  const topic = await (await openShared(directory, { shared: { timeoutMs: 300_000 } })).topic('t')
  await topic.append('new')
  expect(await valuesOf(topic)).toEqual(['own', 'new'])
})

function install(): string {
  const installed = path.join(temporaryDirectory(), 'walrus-log')
  for (const name of ['dist', 'package.json'])
    fs.cpSync(path.join(ROOT, name), path.join(installed, name), { recursive: true })
  fs.symlinkSync(path.join(ROOT, 'node_modules'), path.join(installed, 'node_modules'))
  return installed
}

test("while the package's files are missing everywhere, the owner stays, and schedules once they are back", async () => {
  const [directory, installed] = [temporaryDirectory(), install()]
  const owner = await startUnwell(directory, { installed })
  const other = await startUnwell(directory, { installed })
  expect(await other.run('append')).toBe('ok')
  fs.renameSync(installed, `${installed}.away`)
  expect(await other.run('schedule')).toMatch(new RegExp(`^PACKAGE_MISSING: .*process ${owner.child.pid}`))
  expect(await other.run('append')).toBe('ok')
  fs.renameSync(`${installed}.away`, installed)
  expect(await other.run('schedule')).toBe('ok')
  expect([...owner.failures, ...other.failures]).toEqual([])
})

test("while the package's files are missing, an owner of queues creates and lists topics for another process", async () => {
  const [directory, installed] = [temporaryDirectory(), install()]
  const mark = path.join(temporaryDirectory(), 'pool-has-loaded')
  const source = `\nprocess.getBuiltinModule('node:fs').writeFileSync(${JSON.stringify(mark)}, '')`
  fs.appendFileSync(path.join(installed, 'dist/lib/reader-pool.js'), source)
  const owner = await startUnwell(directory, { installed })
  expect([await owner.run('add'), fs.existsSync(mark)]).toEqual(['ok', false])
  const other = await startUnwell(directory, { installed })
  expect(await other.run('add')).toBe('ok')
  await until(() => fs.existsSync(mark))
  fs.renameSync(installed, `${installed}.away`)
  // A second topic would get a sync thread of its own.
  for (const command of ['create', 'list', 'add', 'append']) expect(await other.run(command)).toBe('ok')
  expect([...owner.failures, ...other.failures]).toEqual([])
})

test("a consumer continues while the package's files are missing", async () => {
  const [directory, installed] = [temporaryDirectory(), install()]
  const topic = await (await openShared(directory)).topic('t', JSON_VALUES)
  await topic.append('job')
  const worker = await startUnwell(directory, { installed })
  fs.rmSync(installed, { recursive: true })
  expect(await worker.run('consume')).toBe('ok')
  expect((await topic.describeGroup('script')).lag).toBe(0)
  expect(await worker.run('close')).toBe('ok')
})

test("a process that takes over while the package's files come back works once they all are", async () => {
  const [directory, installed] = [temporaryDirectory(), install()]
  const owner = await openShared(directory)
  const successor = await startUnwell(directory, { installed })
  const tasks = path.join(installed, 'dist/lib/reader-pool.js')
  fs.renameSync(tasks, `${tasks}.away`)
  await owner.close()
  expect(await successor.run('list')).toMatch(/^PACKAGE_MISSING/)
  fs.renameSync(`${tasks}.away`, tasks)
  expect([await successor.run('list'), await successor.run('consume')]).toEqual(['ok', 'ok'])
})

test('an owner whose release was removed makes way for a process of the next one', { tags: 'deep' }, async () => {
  const [directory, installed] = [temporaryDirectory(), install()]
  await startUnwell(directory, { installed })
  const topic = await (await openShared(directory)).topic('t')
  fs.rmSync(installed, { recursive: true })
  await topic.schedule('later', { afterMs: 3_600_000 })
  expect((await topic.stats()).scheduled).toBe(1)
})

// The need for address space depends on the version of Node. Some versions append, and Node 26 cannot start a writer.
test.runIf(process.platform === 'linux')('appends that are retried for lack of address space report that', async () => {
  const owner = await startUnwell(temporaryDirectory(), { ulimit: `-v ${16 * 2 ** 20}`, opens: /^open$|ulimit -v/ })
  if (!owner.isOpen) return
  const reported = until(() => owner.failures.length > 0 || owner.child.signalCode !== null)
  expect(await Promise.race([owner.run('append'), reported.then(() => owner.failures[0])])).toMatch(/^ok$|ulimit -v/)
})

test('with a frozen owner, each call that may still change something says so', async () => {
  const directory = temporaryDirectory()
  const owner = await startSharer(directory)
  await (await openShared(directory)).topic('t', JSON_VALUES)
  const insist = <Result>(call: () => Promise<Result>): Promise<Result> =>
    call().catch((error) => (error.code === 'NO_QUORUM' ? insist(call) : Promise.reject(error)))
  const walrus = await insist(() => openShared(directory, { shared: { timeoutMs: 1000 } }))
  const topic = await insist(() => walrus.topic('t', { create: false }))
  owner.kill('SIGSTOP')
  await until(() => /\) T /.test(fs.readFileSync(`/proc/${owner.pid}/stat`, 'latin1')))
  const calls = [
    walrus.topic('t', { create: false, retention: { bytes: 1 } }),
    walrus.topic('new'),
    topic.producer({ producerId: 'fencing' }).ready(),
    walrus.topic('other', { create: false }),
  ]
  const codes = await Promise.all(calls.map((call) => call.catch((error) => error.code)))
  expect(codes).toEqual(['UNKNOWN_OUTCOME', 'UNKNOWN_OUTCOME', 'UNKNOWN_OUTCOME', 'NO_QUORUM'])
  await kill(owner)
})

test('the owner removes the file of a consumer that ended without closing the log', async () => {
  const directory = temporaryDirectory()
  await openShared(directory)
  const script = await startUnwell(directory)
  const files = () =>
    fs.readdirSync(path.join(directory, 'default/.shared')).filter((name) => name.endsWith('.process'))
  expect(await script.run('consume')).toBe('ok')
  expect(files()).toHaveLength(1)
  await kill(script.child)
  await until(() => files().length === 0)
})
