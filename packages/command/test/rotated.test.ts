import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { gzipSync } from 'node:zlib'
import { Walrus } from '@walrus-log/actors'
import { describe, expect, it, vi } from 'vitest'
import { type IngestOptions, type IngestSummary, ingest } from '#cluster/index.js'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { until } from '../../core/test/support/waiting.js'
import { valuesOf, walrus } from './support/walrus-command.js'

/** A service's log files, with methods to write, rotate and ingest them. */
class Logs {
  readonly #directory = temporaryDirectory()
  readonly dir = this.file('data')

  file(name: string): string {
    return path.join(this.#directory, name)
  }

  write(name: string, ...lines: string[]): void {
    fs.appendFileSync(this.file(name), lines.map((line) => `${line}\n`).join(''))
  }

  /** As `logrotate` does: `app.log.1` becomes `app.log.2`, and `app.log` becomes `app.log.1`. */
  rotate(): void {
    const parts = this.names().sort((left, right) => right.length - left.length || (left < right ? 1 : -1))
    for (const name of parts) {
      const number = Number(name.split('.')[2] ?? 0)
      fs.renameSync(this.file(name), this.file(`app.log.${number + 1}`))
    }
  }

  names(): string[] {
    return fs
      .readdirSync(this.#directory)
      .filter((name) => name.startsWith('app.log'))
      .sort()
  }

  /** Runs `walrus ingest --resume app.log*`, as a cron job would. */
  resume(names = this.names(), options: IngestOptions = {}): Promise<IngestSummary> {
    const files = names.map((name) => this.file(name))
    return ingest({ files, dir: this.dir, partitions: 1, durability: 'os', resume: true, ...options })
  }

  values(): Promise<string[]> {
    return valuesOf(this.dir, 'app')
  }
}

describe('each line of a rotated log is ingested once, in order,', () => {
  it('when a glob selects its files and it is rotated repeatedly', async () => {
    const logs = new Logs()
    const written: string[] = []
    const write = (line: string) => {
      logs.write('app.log', line)
      written.push(line)
    }
    write('day 1, line 1')
    expect(await logs.resume()).toMatchObject({ records: 1, resumed: 0, verified: true })
    write('day 1, line 2')
    logs.rotate()
    write('day 2, line 1')
    expect(await logs.resume()).toMatchObject({ records: 2, resumed: 1, verified: true })
    for (const day of [3, 4]) {
      write(`day ${day - 1}, the last line`)
      logs.rotate()
      write(`day ${day}, line 1`)
    }
    expect(await logs.resume()).toMatchObject({ records: 4, resumed: 3, verified: true })
    // The log is rotated and gets no new lines, so `app.log.1` is the glob's first match.
    logs.rotate()
    expect(await logs.resume()).toMatchObject({ topic: 'app', records: 0, resumed: 7, verified: true })
    expect(await logs.values()).toEqual(written)
  })

  it('when its lines are JSON, and an earlier run ingested one of its files as NDJSON', async () => {
    const logs = new Logs()
    logs.write('app.log', '{"day":1}')
    logs.rotate()
    logs.write('app.log', '{"day":2}')
    expect(await logs.resume()).toMatchObject({ records: 2, verified: true })
    await logs.resume(['app.log'], { topic: 'json', format: 'ndjson' })
    logs.write('app.log', '{"day":2,"line":2}')
    logs.rotate()
    expect(await logs.resume(['app.log.1'], { topic: 'json' })).toMatchObject({ records: 1, resumed: 1 })
    expect(await logs.resume()).toMatchObject({ records: 1, resumed: 2, verified: true })
    expect(await logs.values()).toEqual(['{"day":1}', '{"day":2}', '{"day":2,"line":2}'])
  })

  it('when it is copied and then truncated', async () => {
    const logs = new Logs()
    logs.write('app.log', 'day 1, line 1')
    await logs.resume()
    logs.write('app.log', 'day 1, line 2')
    fs.copyFileSync(logs.file('app.log'), logs.file('app.log.1'))
    await expect(logs.resume()).rejects.toMatchObject({ message: expect.stringContaining('run this again') })
    fs.truncateSync(logs.file('app.log'))
    expect(await logs.resume()).toMatchObject({ records: 1, resumed: 1, verified: true })
    logs.write('app.log', 'day 2, line 1')
    expect(await logs.resume()).toMatchObject({ records: 1, resumed: 2, verified: true })
    expect(await logs.values()).toEqual(['day 1, line 1', 'day 1, line 2', 'day 2, line 1'])
  })

  it.for([
    ['appends', ''],
    ['keeps its position', '\0'.repeat(28)],
  ])('when it is truncated during a run, and its writer %s', async ([, hole]) => {
    const logs = new Logs()
    const [old, next] = [
      ['day 1, line 1', 'day 1, line 2'],
      ['day 2, first line', 'day 2, second line'],
    ]
    logs.write('app.log', old[0])
    await logs.resume()
    logs.write('app.log', old[1])
    const onPlan = () => {
      fs.copyFileSync(logs.file('app.log'), logs.file('app.log.1'))
      fs.writeFileSync(logs.file('app.log'), hole)
      logs.write('app.log', ...next)
    }
    const summary = await ingest({ files: [logs.file('app.log')], dir: logs.dir, resume: true }, { onPlan })
    expect(summary).toMatchObject({ records: 0, rejects: [{ reason: expect.stringContaining('lost its last') }] })
    expect(await logs.resume()).toMatchObject({ records: 3, rejected: 0, verified: true })
    expect(await logs.values()).toEqual([...old, ...next])
  })

  it('when it is truncated after a run has recognised it', async () => {
    const logs = new Logs()
    logs.write('app.log', 'day 1, line 1')
    await logs.resume()
    logs.write('app.log', 'day 1, line 2')
    const log = await Walrus.open(logs.dir)
    const topic = log.topic.bind(log)
    vi.spyOn(log, 'topic').mockImplementationOnce((...args) => {
      fs.copyFileSync(logs.file('app.log'), logs.file('app.log.1'))
      fs.writeFileSync(logs.file('app.log'), 'day 2, line 1\n')
      return topic(...args)
    })
    const run = ingest({ files: [logs.file('app.log')], walrus: log, resume: true }).finally(() => log.close())
    await expect(run).rejects.toThrow('was truncated while it was being opened')
    expect(await logs.resume()).toMatchObject({ records: 2, verified: true })
    expect(await logs.values()).toEqual(['day 1, line 1', 'day 1, line 2', 'day 2, line 1'])
  })

  it('when an earlier run ingested lines that the rotated copy lacks', async () => {
    const logs = new Logs()
    logs.write('app.log', 'day 1, line 1', 'day 1, line 2')
    fs.copyFileSync(logs.file('app.log'), logs.file('copy'))
    logs.write('app.log', 'day 1, line 3')
    await logs.resume()
    fs.renameSync(logs.file('copy'), logs.file('app.log.1'))
    fs.writeFileSync(logs.file('app.log'), 'day 2, line 1\n')
    for (const records of [1, 0]) expect(await logs.resume()).toMatchObject({ records, verified: true })
    expect(await logs.values()).toEqual(['day 1, line 1', 'day 1, line 2', 'day 1, line 3', 'day 2, line 1'])
  })

  it.for(['app__2026-01-31_00-00-00.log', 'app.log.2026-01-31_13'])('when it is copied to %s', async (copy) => {
    const logs = new Logs()
    const run = () => logs.resume(['app.log', copy])
    logs.write('app.log', 'day 1, line 1')
    fs.copyFileSync(logs.file('app.log'), logs.file(copy))
    logs.write('app.log', 'day 1, line 2')
    await logs.resume(['app.log'])
    await expect(run()).rejects.toThrow('run this again')
    fs.writeFileSync(logs.file('app.log'), 'day 2, line 1\n')
    expect(await run()).toMatchObject({ records: 1, verified: true })
    expect(await logs.values()).toEqual(['day 1, line 1', 'day 1, line 2', 'day 2, line 1'])
  })

  it('when its rotated files have a date before the extension', async () => {
    const logs = new Logs()
    const names = ['app-2026-01-30.log', 'app-2026-01-31T10-00-00.000.log', 'app.log']
    for (const name of names) logs.write(name, name)
    await logs.resume(names.toReversed(), { topic: 'app' })
    expect(await logs.values()).toEqual(names)
  })

  it('when all of its files start with the same bytes', async () => {
    const logs = new Logs()
    for (let day = 0; day < 3; day++) {
      logs.write('app.log', 'started')
      await logs.resume()
      logs.rotate()
    }
    expect(await logs.values()).toEqual(['started', 'started', 'started'])
  })

  it.for([
    ['app.csv', 'id,name\n', '1,one\n', 1],
    ['app.log', '\ufeff', 'one\n', 1],
  ] as const)('when a copy of %s has no record, and the log begins like it', async ([name, header, line, records]) => {
    const logs = new Logs()
    fs.writeFileSync(logs.file(name), header + line)
    fs.writeFileSync(logs.file(`${name}.1`), header)
    expect(await logs.resume([name, `${name}.1`])).toMatchObject({ records, verified: true })
  })

  it('when a renamed file has only the banner with which the next one begins', async ({ skip }) => {
    const logs = new Logs()
    logs.write('app.log', 'started')
    const { birthtimeMs } = fs.statSync(logs.file('app.log'))
    if (birthtimeMs === 0) skip()
    await until(() => Date.now() > birthtimeMs + 50)
    logs.rotate()
    logs.write('app.log', 'started', 'working')
    for (const records of [3, 0]) expect(await logs.resume()).toMatchObject({ records, verified: true })
  })

  it('when it is renamed while it is read', async () => {
    const logs = new Logs()
    logs.write('app.log', 'day 1, line 1')
    const files = [logs.file('app.log')]
    const onPlan = () => {
      logs.rotate()
      logs.write('app.log', 'day 2, line 1')
    }
    const summary = await ingest({ files, dir: logs.dir, partitions: 1, durability: 'os', resume: true }, { onPlan })
    expect(summary).toMatchObject({ records: 0, rejects: [{ reason: expect.stringContaining('was renamed') }] })
    expect(await logs.resume()).toMatchObject({ records: 2, rejected: 0, verified: true })
    expect(await logs.values()).toEqual(['day 1, line 1', 'day 2, line 1'])
  })

  it('when it is compressed later', async () => {
    const logs = new Logs()
    const pack = (name: string) => {
      fs.writeFileSync(logs.file(`${name}.gz`), gzipSync(fs.readFileSync(logs.file(name))))
      fs.rmSync(logs.file(name))
    }
    logs.write('app.log', 'day 1, line 1')
    await logs.resume()
    logs.rotate()
    pack('app.log.1')
    logs.write('app.log', 'day 2, line 1')
    expect(await logs.resume()).toMatchObject({ records: 1, verified: true })
    logs.write('app.log', 'day 2, line 2')
    fs.renameSync(logs.file('app.log'), logs.file('app.log.0'))
    logs.write('app.log', 'day 3, line 1')
    pack('app.log.0')
    expect(await logs.resume()).toMatchObject({ records: 2, verified: true })
    expect(await logs.values()).toEqual(['day 1, line 1', 'day 2, line 1', 'day 2, line 2', 'day 3, line 1'])
  })

  it('when its last line never gets a newline', async () => {
    const logs = new Logs()
    fs.writeFileSync(logs.file('app.log'), 'day 1, line 1\nkilled here')
    expect(await logs.resume()).toMatchObject({ records: 1 })
    logs.rotate()
    expect(await logs.resume()).toMatchObject({ records: 0 })
    const yesterday = new Date(Date.now() - 24 * 3_600_000)
    fs.utimesSync(logs.file('app.log.1'), yesterday, yesterday)
    for (const records of [1, 0]) expect(await logs.resume()).toMatchObject({ records, verified: true })
    expect(await logs.values()).toEqual(['day 1, line 1', 'killed here'])
  })

  it('because a run that leaves out a rotated file is refused: it names the missing file and writes nothing', async () => {
    const logs = new Logs()
    logs.write('app.log', 'day 1, line 1')
    await logs.resume()
    logs.write('app.log', 'day 1, line 2')
    logs.rotate()
    logs.write('app.log', 'day 2, line 1')
    const { code, stderr } = await walrus(['ingest', '--resume', logs.file('app.log'), '--dir', logs.dir])
    expect([code, stderr]).toEqual([2, expect.stringMatching(/name the renamed files too \(app\.log\.1;.*app\.log\*/)])
    expect(await logs.values()).toEqual(['day 1, line 1'])
    // Once the rotated file is deleted, it is no longer required.
    fs.rmSync(logs.file('app.log.1'))
    expect(await logs.resume()).toMatchObject({ records: 1, verified: true })
  })
})

describe('previously ingested files', () => {
  it('are recognized after a rename and among new files, and are not confused with other files that have the same content', async () => {
    const logs = new Logs()
    for (const name of ['a.ndjson', 'b.ndjson']) fs.writeFileSync(logs.file(name), '{"n":1}\n')
    const run = (...names: string[]) => logs.resume(names, { topic: 'app' })
    expect(await run('a.ndjson')).toMatchObject({ records: 1 })
    expect(await run('b.ndjson')).toMatchObject({ records: 1, resumed: 0 })
    fs.renameSync(logs.file('a.ndjson'), logs.file('c.ndjson'))
    logs.write('c.ndjson', '{"n":2}')
    logs.write('d.ndjson', '{"n":3}')
    expect(await run('d.ndjson', 'c.ndjson', 'b.ndjson')).toMatchObject({ records: 2, resumed: 2, verified: true })
    expect(await logs.values()).toEqual(['{"n":1}', '{"n":1}', '{"n":3}', '{"n":2}'])
  })
})

describe('an ingest that was started by version 0.2.0', () => {
  const archive = fileURLToPath(new URL('./files/ingested-by-260a758.tar.gz', import.meta.url))

  /** The old run stopped at `bad`, in the second of two files. */
  const lineOf = (n: number) => (n === 6000 ? 'bad' : JSON.stringify({ n, x: '.'.repeat(80) }))

  function unpack(): Logs {
    const logs = new Logs()
    fs.mkdirSync(logs.dir)
    execFileSync('tar', ['-xzf', archive, '-C', logs.dir])
    return logs
  }

  it('can be resumed with several files, even if they were renamed and reordered', async () => {
    const logs = unpack()
    const lines = Array.from({ length: 8100 }, (_, n) => lineOf(n))
    logs.write('first.ndjson', ...lines.slice(0, 4000))
    logs.write('second.ndjson', ...lines.slice(4000))
    const names = ['second.ndjson', 'first.ndjson']
    const run = () => logs.resume(names, { topic: 'orders', partitions: undefined })
    await expect(logs.resume(['second.ndjson'], { topic: 'orders', partitions: undefined })).rejects.toMatchObject({
      message: expect.stringContaining('a.ndjson was being ingested together with'),
    })
    expect(await run()).toMatchObject({ records: 2099, resumed: 6000, rejected: 1, verified: true, ordered: true })
    logs.write('first.ndjson', lineOf(8100))
    expect(await run()).toMatchObject({ records: 1, resumed: 8099, verified: true })
    const numbers = (await valuesOf(logs.dir, 'orders')).map((value) => JSON.parse(value).n as number)
    const expected = [...lines.keys(), 8100].filter((n) => n !== 6000)
    expect(numbers.sort((left, right) => left - right)).toEqual(expected)
  })

  it('can be resumed with a log that has since been rotated', async () => {
    const logs = unpack()
    logs.write('app.log.1', 'day 1, line 1', 'day 1, line 2', 'day 1, line 3')
    logs.write('app.log', 'day 2, line 1')
    expect(await logs.resume()).toMatchObject({ records: 2, resumed: 2, verified: true })
    expect(await logs.values()).toEqual(['day 1, line 1', 'day 1, line 2', 'day 1, line 3', 'day 2, line 1'])
  })
})
