// The operator's side of these tests: a working directory in which the manual's commands run, and the ledger of what was acknowledged.

import { type ChildProcess, execFileSync, fork } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import path from 'node:path'
import { crc32 } from 'node:zlib'
import { afterAll, expect, test } from 'vitest'
import { type AtEnd, temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import {
  type CommandResult,
  type RunningCommand,
  startWalrus,
  walrusIn,
} from '../../packages/command/test/support/walrus-command.js'
import type { Target } from './application.js'
import { Bucket } from './bucket.js'
import type { Passage } from './pages.js'
import { emptyLedger, type Ledger, offsetOf, type Workload } from './workload.js'

/** This timeout only guards against a hang. A procedure has many steps, and each may be slow on a busy machine. */
const PROCEDURE_MS_MAX = 900_000
/** A record that is scheduled just before a procedure usually falls due during it. */
const DUE_MS = 1000
/**
 * These commands only call the nodes, so they need no process of their own. A command on a directory does: it may block its thread while
 * it reads from the bucket, which this process serves.
 */
const CALLS_NODES = /^walrus (cluster|token|read|topic|trim|put|queue|group|scheduled) .*--cluster /

type Methods = Omit<Workload, 'ledger'> & { open(target: Target): Promise<void> }

/** A process that runs the workload. */
export class Application {
  readonly child: ChildProcess
  /** The process's standard error output, which includes its events. */
  output = ''
  readonly #site: Site
  readonly #ended: Promise<unknown>

  constructor(site: Site, env: NodeJS.ProcessEnv) {
    this.#site = site
    this.child = fork(new URL('./application.js', import.meta.url), {
      cwd: site.directory,
      env: { ...process.env, ...site.env, ...env },
      execArgv: [],
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    })
    this.child.stderr!.on('data', (text) => {
      this.output += text
    })
    this.#ended = once(this.child, 'close')
    site.atEnd(() => this.kill())
  }

  /** Calls a workload method; only one call may run at a time. Acknowledged writes are added to the site's ledger, even if the call then fails. */
  async call<Name extends keyof Methods>(
    method: Name,
    ...args: Parameters<Methods[Name]>
  ): Promise<Awaited<ReturnType<Methods[Name]>>> {
    this.#site.note(`application ${this.child.pid}: ${method}`)
    this.child.send({ method, args, ledger: this.#site.ledger })
    const died = this.#ended.then(() => [{ error: { message: `the application has ended: ${this.output}` } }])
    const [{ result, error, ledger = this.#site.ledger }] = await Promise.race([once(this.child, 'message'), died])
    this.#site.ledger = ledger
    if (error !== undefined) throw Object.assign(new Error(), error)
    return result
  }

  /** Writes every kind of state, and waits for the acknowledgements. Returns a copy of the ledger. */
  async work(): Promise<Ledger> {
    await this.call('round', DUE_MS)
    return structuredClone(this.#site.ledger)
  }

  async expectRecords(topic: string): Promise<void> {
    expectRecords(await this.call('read', topic), this.#site.ledger.records)
  }

  /** Expects the log to have exactly the ledger's records, groups, scheduled records and entities. */
  async expectLedger(): Promise<void> {
    const { records, ...rest } = await this.call('contents')
    const { records: wanted, rounds, cursors, pending, mails, accounts } = this.#site.ledger
    expectRecords(records, wanted)
    expect(rest).toEqual({ rounds, cursors, pending: pending.length, mails, accounts })
  }

  /** Checks the ledger, runs another round and checks again. Producers, groups, schedule ids and message ids must all still work in that round. */
  async expectIntact(): Promise<void> {
    await this.expectLedger()
    await this.call('round')
    await this.expectLedger()
  }

  async stop(): Promise<void> {
    await this.call('close')
    await this.kill()
  }

  async kill(): Promise<void> {
    this.child.kill('SIGKILL')
    await this.#ended
  }
}

/** Shows only the first differences, because a partition has thousands of records. */
function expectRecords(found: Ledger['records'], wanted: Ledger['records']): void {
  for (const [partition, lines] of Object.entries(found)) {
    const differing = lines.findIndex((line, at) => line !== wanted[partition][at])
    const at = differing === -1 ? lines.length : differing
    const summaryOf = (all: string[]) => ({ partition, count: all.length, differing: all.slice(at, at + 3) })
    expect(summaryOf(lines)).toEqual(summaryOf(wanted[partition]))
  }
}

function argumentsOf(line: string): string[] {
  const [program, ...words] = line.split(/ +/).map((word) => word.replaceAll("'", ''))
  expect(program).toBe('walrus')
  return words
}

export class Site {
  readonly #cleanups: Parameters<AtEnd>[0][] = []
  readonly atEnd: AtEnd = (clean) => void this.#cleanups.push(clean)
  readonly directory = fs.realpathSync(temporaryDirectory(this.atEnd))
  readonly bucket = new Bucket()
  ledger = emptyLedger()
  /** Set by a procedure if the next procedure needs a fresh site. */
  isSpent = false
  /** The actions so far, for the failure report. */
  readonly #history: (() => string)[] = []

  get env(): NodeJS.ProcessEnv {
    return {
      ...this.bucket.env,
      WALRUS_PRELOAD_THREADS: '1',
      NODE_OPTIONS: `--import ${new URL('./faults.mjs', import.meta.url)}`,
    }
  }

  path(...names: string[]): string {
    return path.join(this.directory, ...names)
  }

  /** Starts a command line that begins with `walrus`. Words may be in single quotes. */
  start(line: string, env: NodeJS.ProcessEnv = {}): RunningCommand {
    const options = { cwd: this.directory, env: { ...this.env, ...env }, atEnd: this.atEnd }
    const command = startWalrus(argumentsOf(line), options)
    this.#noteCommand(line, command.output)
    return command
  }

  /** Runs a `walrus` command line, whatever its exit code. */
  async attempt(line: string, env?: NodeJS.ProcessEnv): Promise<CommandResult> {
    if (env !== undefined || !CALLS_NODES.test(line)) return this.start(line, env).ended
    const output = { stdout: '', stderr: '' }
    this.#noteCommand(line, output)
    const result = await walrusIn(this.directory, this.bucket.env, argumentsOf(line))
    Object.assign(output, result)
    return result
  }

  #noteCommand(line: string, output: RunningCommand['output']): void {
    this.note(`$ ${line}`, () => output.stdout.slice(-3000) + output.stderr.slice(-6000))
  }

  /** Runs a `walrus` command line, which may redirect its output, and expects the exit code `code`. Pass null if it will be killed. */
  async run(line: string, code: number | null = 0, env?: NodeJS.ProcessEnv): Promise<CommandResult> {
    const [redirection = '', file] = / > (\S+)/.exec(line) ?? []
    const result = await this.attempt(line.replace(redirection, ''), env)
    expect(result.code, `${line}\n${result.stdout.slice(-2000)}${result.stderr}`).toBe(code)
    if (file !== undefined) fs.writeFileSync(this.path(file), result.stdout, { mode: 0o600 })
    return result
  }

  shell(line: string): void {
    this.note(`$ ${line}`)
    execFileSync('sh', ['-ec', line], { cwd: this.directory })
  }

  async application(target: Target, env: NodeJS.ProcessEnv = {}): Promise<Application> {
    const application = new Application(this, env)
    this.note(`application ${application.child.pid} starts`, () => application.output.slice(-6000))
    await application.call('open', target).catch(async (error) => {
      await application.kill()
      throw error
    })
    return application
  }

  /** Expects `action` to change no file under these directories but locks and reserves, which hold no data. */
  async expectUnchanged<Result>(directories: string[], action: () => Promise<Result>): Promise<Result> {
    const checksums = (): string[] =>
      directories
        .flatMap((directory) => this.files(directory))
        .filter((file) => !['LOCK', '.reserve'].includes(path.basename(file)))
        .map((file) => `${file} ${crc32(fs.readFileSync(this.path(file)))}`)
    const before = checksums()
    const result = await action()
    expect(checksums()).toEqual(before)
    return result
  }

  /** The sorted paths of the files under a directory, relative to the site. */
  files(directory: string, pattern = /./): string[] {
    const entries = fs.readdirSync(this.path(directory), { recursive: true, withFileTypes: true })
    const files = entries.filter((entry) => entry.isFile() && pattern.test(entry.name))
    return files.map(({ parentPath, name }) => path.relative(this.directory, path.join(parentPath, name))).sort()
  }

  /** Overwrites the first occurrence of a value in a segment. */
  damage(file: string, value: string): void {
    const bytes = fs.readFileSync(this.path(file))
    const position = bytes.indexOf(value)
    expect(position, `${file} has ${value}`).toBeGreaterThan(0)
    fs.writeFileSync(this.path(file), bytes.fill('#', position, position + value.length))
  }

  isInWal(folder: string, value: string): boolean {
    return this.files(folder).some(
      (file) => file.includes('/.wal/') && fs.readFileSync(this.path(file)).includes(value),
    )
  }

  /** Simulates a power failure by erasing a trip from its segment. Returns false, and does nothing, if the trip is not in the write-ahead log. */
  loseUnsynced(folder: string, value: string): boolean {
    const files = this.files(folder).filter((file) => fs.readFileSync(this.path(file)).includes(value))
    if (!this.isInWal(folder, value)) return false
    this.damage(files.find((file) => file.includes('/trips/'))!, value)
    return true
  }

  /** Removes from the ledger the trips that a procedure is meant to remove. */
  forgetTrips(from: number, to = Number.POSITIVE_INFINITY): void {
    const { records } = this.ledger
    records['trips/0'] = records['trips/0'].filter((line) => offsetOf(line) < from || offsetOf(line) >= to)
  }

  /** Reverts to an earlier ledger. Positions and schedule ids that were issued since then must not match the log's new records. */
  revertTo(earlier: Ledger): void {
    const { position, pending } = this.ledger
    this.ledger = structuredClone(earlier)
    const issued = pending.filter((id) => !earlier.pending.includes(id))
    this.ledger.lost = { position: position!.text, offset: this.tripsEnd, pending: issued }
  }

  get tripsEnd(): number {
    return offsetOf(this.ledger.records['trips/0'].at(-1)!) + 1
  }

  note(text: string, outputOf = (): string => ''): void {
    const time = new Date().toISOString()
    this.#history.push(() => `${time} ${text}\n${outputOf().replace(/^(?=.)/gm, '    ')}`)
  }

  report(): string {
    return this.#history.map((entry) => entry()).join('')
  }

  async close(): Promise<void> {
    for (const clean of this.#cleanups.splice(0).reverse()) await clean()
  }
}

/** Declares a test of these passages of the manual. */
export type Procedure<Setup> = (passages: Passage[], title: string, body: (setup: Setup) => Promise<void>) => void

/** The procedures of a `describe` run in turn on one site. The site is replaced after a failure, so each test can also run alone. */
export function chain<Setup>(setUp: (site: Site) => Promise<Setup>): Procedure<Setup> {
  let site: Site | undefined
  let setup: Setup
  afterAll(() => site?.close())
  return (passages, title, body) =>
    test(title, { timeout: PROCEDURE_MS_MAX }, async ({ onTestFailed }) => {
      onTestFailed(() => {
        console.error(`The manual: ${passages.map((passage) => passage.title).join('; ')}\n${site!.report()}`)
        site!.isSpent = true
      })
      if (site === undefined || site.isSpent) {
        await site?.close()
        site = new Site()
        await site.bucket.listen(site.atEnd)
        setup = await setUp(site)
      }
      site.note(`--- ${title}`)
      await body(setup)
    })
}
