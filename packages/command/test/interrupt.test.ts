import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import path from 'node:path'
import type { Writable } from 'node:stream'
import { Walrus } from '@walrus-log/actors'
import { describe, expect, it, onTestFinished } from 'vitest'
import type { IngestSummary } from '#cluster/index.js'
import { ECHO_MS, Interrupts } from '#command/interrupts.js'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { startWalrus } from './support/walrus-command.js'

/** Writes consecutive numbers from 0, one per line, until stopped. The rate is limited, because the test reads all the numbers back. */
function countInto(stream: Writable): { stop(): void } {
  let next = 0
  const timer = setInterval(() => {
    if (!stream.writableNeedDrain) stream.write(Array.from({ length: 200 }, () => `${next++}\n`).join(''))
  }, 5)
  onTestFinished(() => clearInterval(timer))
  return { stop: () => clearInterval(timer) }
}

async function numbersIn(dir: string): Promise<number[]> {
  const walrus = await Walrus.open(dir, { readOnly: true })
  try {
    const numbers: number[] = []
    for await (const batch of (await walrus.topic<number>('stdin')).read())
      for (const { value } of batch) numbers.push(value)
    return numbers
  } finally {
    await walrus.close()
  }
}

it.each(['SIGINT', 'SIGTERM'] as const)('%s ends an ingest once every sent record is acknowledged', async (signal) => {
  const dir = temporaryDirectory()
  const options = ['--format', 'ndjson', '--producers', '1', '--partitions', '1', '--json', '--dir', dir]
  const { child, waitForStderr: told, ended } = startWalrus(['ingest', '-', ...options])
  const source = countInto(child.stdin!)
  await told(/ingest: [1-9]/)
  child.kill(signal)
  const { code, stdout, stderr } = await ended
  source.stop()
  const summary: IngestSummary = JSON.parse(stdout)
  expect(code).toBe(130)
  expect(summary).toMatchObject({ interrupted: true, verified: false, rejected: 0 })
  expect(stderr).toMatch(/interrupted: [\d,]+ records acknowledged; [\d,]+ lines \([\d,]+ bytes\) of <stdin> read/)
  // With one producer and one partition, the topic is an exact prefix of the source.
  const numbers = await numbersIn(dir)
  expect(numbers.length).toBe(summary.records)
  expect(numbers.length).toBeGreaterThan(0)
  expect(numbers.every((number, index) => number === index)).toBe(true)
  expect(summary.position).toMatchObject({ file: '<stdin>', line: numbers.length })
})

it('an idle source delays neither an interrupt nor the writing of records that were already read', async () => {
  const dir = temporaryDirectory()
  const {
    child,
    waitForStderr: told,
    ended,
  } = startWalrus(['ingest', '-', '--format', 'ndjson', '--json', '--dir', dir])
  child.stdin!.write('1\n2\n{"an unfinished":')
  await told(/ingest: 2 records/)
  child.kill('SIGINT')
  const { code, stdout } = await ended
  expect(code).toBe(130)
  expect(JSON.parse(stdout)).toMatchObject({
    interrupted: true,
    records: 2,
    rejected: 0,
    position: { line: 2, byte: 4 },
  })
  expect((await numbersIn(dir)).sort()).toEqual([1, 2])
})

it('the lines used to detect the format are ingested without waiting for more input', async () => {
  const dir = temporaryDirectory()
  const { child, waitForStderr: told, ended } = startWalrus(['ingest', '-', '--json', '--dir', dir])
  child.stdin!.write('{"n":1}\n{"n":2}\n')
  await told(/ingest: 2 records/)
  child.kill('SIGINT')
  const { code, stdout } = await ended
  expect(code).toBe(130)
  expect(JSON.parse(stdout)).toMatchObject({ records: 2, position: { line: 2, byte: 16 } })
})

// On other platforms, a read of a named pipe cannot be cancelled.
it.runIf(process.platform === 'linux')('an idle named pipe does not delay an interrupt', async () => {
  const dir = temporaryDirectory()
  const pipe = path.join(dir, 'pipe.txt')
  execFileSync('mkfifo', [pipe])
  // Opened for reading and writing, so that the open does not block.
  const writer = fs.openSync(pipe, 'r+')
  onTestFinished(() => fs.closeSync(writer))
  const { child, waitForStderr: told, ended } = startWalrus(['ingest', pipe, '--json', '--dir', path.join(dir, 'data')])
  fs.writeSync(writer, 'one\ntwo\nthr')
  await told(/ingest: 2 records/)
  child.kill('SIGINT')
  const { code, stdout } = await ended
  expect(code).toBe(130)
  expect(JSON.parse(stdout)).toMatchObject({ topic: 'pipe', records: 2, interrupted: true })
})

describe('a Ctrl-C', () => {
  it('counts once even if several processes forward it, and a later Ctrl-C forces an exit', () => {
    const interrupts = new Interrupts()
    expect([5000, 5000, 5003, 5000 + ECHO_MS - 1].map((nowMs) => interrupts.take(nowMs))).toEqual([
      'stop',
      'echo',
      'echo',
      'echo',
    ])
    expect(interrupts.take(5000 + ECHO_MS)).toBe('now')
  })

  // Two launchers stand in for npm and its start script.
  it.each([
    ['the whole process group', (pid: number) => process.kill(-pid, 'SIGINT')],
    ['the outermost process alone', (pid: number) => process.kill(pid, 'SIGINT')],
  ])('that is sent to %s without a terminal ends an ingest, which still prints its report', async (_, interrupt) => {
    const dir = temporaryDirectory()
    const options = ['--format', 'ndjson', '--json', '--dir', dir]
    const { child, waitForStderr: told, ended } = startWalrus(['ingest', '-', ...options], { launchersCount: 2 })
    const source = countInto(child.stdin!)
    await told(/ingest: [1-9]/)
    interrupt(child.pid!)
    const { code, stdout, stderr } = await ended
    source.stop()
    const summary: IngestSummary = JSON.parse(stdout)
    expect(code).toBe(130)
    expect(summary).toMatchObject({ interrupted: true, rejected: 0 })
    expect(stderr).toContain('interrupted: ')
    expect(await numbersIn(dir)).toHaveLength(summary.records)
  })

  it('that arrives before the first record does not cause a table of zeros to be printed', async () => {
    const {
      child,
      waitForStderr: told,
      ended,
    } = startWalrus(['ingest', '-', '--format', 'ndjson', '--dir', temporaryDirectory()])
    child.stdin!.write('[1') // After '{' or a bare '[', the command would wait for more, to check whether it is an export.
    await told('<stdin> (ndjson)')
    child.kill('SIGINT')
    const { code, stdout, stderr } = await ended
    expect([code, stdout]).toEqual([130, ''])
    expect(stderr).toContain('interrupted: 0 records acknowledged; nothing read')
  })
})
