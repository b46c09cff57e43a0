import { execFile } from 'node:child_process'
import { mkdtemp, readdir, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'

const MAIN = fileURLToPath(new URL('../dist/main.js', import.meta.url))
const run = promisify(execFile)

let directory = ''
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'walrus-bench-test-'))
})
afterEach(() => rm(directory, { recursive: true, force: true }))

const bench = (...words: string[]) => run(process.execPath, [MAIN, '--dir', directory, ...words])

const valuesOf = (json: string): Record<string, number> =>
  Object.fromEntries(JSON.parse(json).figures.map(({ name, value }: { name: string; value: number }) => [name, value]))

describe('npm run bench', () => {
  it('prints the figures as one JSON object, and leaves no files behind', async () => {
    const { stdout } = await bench('--json', '--rounds', '2', '--scale', '0.001', '--only', 'os-100', 'disk-bytes')
    const { figures } = JSON.parse(stdout)
    expect(figures.map(({ name }: { name: string }) => name)).toEqual([
      'os-100/records',
      'disk-bytes/16',
      'disk-bytes/100',
      'disk-bytes/727',
    ])
    expect(figures[0]).toMatchObject({
      unit: 'records/s',
      against: 'a pwrite per record',
      target: 8,
      bound: '>=',
      on: 'ratio',
    })
    for (const figure of figures) {
      expect(figure.value).toBeGreaterThan(0)
      expect(figure.ratio).toBeGreaterThan(0)
      const [least, most] = figure.spread
      expect(least).toBeLessThanOrEqual(figure.ratio)
      expect(most).toBeGreaterThanOrEqual(figure.ratio)
      expect(figure.reached).toBe(figure.target === null ? null : figure.ratio >= figure.target)
    }
    // A 16-byte record has a 16-byte header, plus its share of the batch header.
    expect(figures[1].value).toBeGreaterThanOrEqual(32)
    expect(await readdir(directory)).toEqual([])
  })

  it("compares the log's startup time and memory with those of an empty process", async () => {
    const { stdout } = await bench('--json', '--rounds', '1', '--scale', '0.001', '--only', 'start')
    const { figures } = JSON.parse(stdout)
    expect(figures).toMatchObject([
      { name: 'start/time', target: 3.5, bound: '<=' },
      { name: 'start/memory', target: 2.4, bound: '<=' },
    ])
    expect(figures[0].ratio).toBeGreaterThan(0)
    expect(figures[1].ratio).toBeGreaterThan(1)
  })

  it('compares actors with every baseline that can run the workload', async () => {
    const { stdout } = await bench(
      '--json',
      '--rounds',
      '1',
      '--scale',
      '0.001',
      '--only',
      'actors-ring',
      'actors-skynet',
    )
    const { figures } = JSON.parse(stdout)
    expect(figures.map(({ name }: { name: string }) => name)).toEqual([
      'actors-ring/one-message',
      'actors-ring/one-message-comlink',
      'actors-ring/one-message-piscina',
      'actors-ring/a-hundred',
      'actors-ring/a-hundred-comlink',
      'actors-ring/a-hundred-piscina',
      'actors-skynet/one-thread',
      'actors-skynet/shared-threads',
    ])
    for (const { ratio } of figures) expect(ratio).toBeGreaterThan(0)
  })

  it('compares calls with piscina, and with comlink where no pool is needed', { timeout: 120_000 }, async () => {
    const { stdout, stderr } = await bench('--json', '--rounds', '1', '--scale', '0.001', '--only', 'actors-calls')
    const { figures } = JSON.parse(stdout)
    const ours = (name: string, target: number | null) => ({ name: `actors-calls/${name}`, against: 'piscina', target })
    const both = (name: string, target: number | null) => [ours(name, target), ours(`${name}-comlink`, null)]
    expect(figures).toMatchObject([
      ...both('quiet-rate', null),
      ...both('quiet-latency', null),
      ...both('quiet-cpu', null),
      ...both('in-flight', null),
      ...both('paced-cpu', 1.1),
      ...both('busy-rate', null),
      ...both('busy-cpu', 1),
      ...both('buffer-latency', 1),
      ours('short-behind-long', 1.05),
      ours('abort-cpu', 0.2),
    ])
    // Windows counts CPU time in steps that are as long as these slices.
    if (process.platform !== 'win32') for (const { name, ratio } of figures) expect(ratio, name).toBeGreaterThan(0)
    expect(stderr).toMatch(/^\| 1 MB there and back \| latency, µs \|.* \| at most 1(, missed)? \| [\d.*]+ \(/m)
  })

  it('finds the threads that work under each paced load', { tags: 'deep', timeout: 120_000 }, async () => {
    const { stdout, stderr } = await bench('--json', '--rounds', '1', '--scale', '0.001', '--only', 'paced')
    const values = valuesOf(stdout)
    for (const name of ['timer-main', 'appends-rate', 'jobs-main', 'asks-actors'])
      expect(values[`paced/${name}`], name).toBeGreaterThan(0)
    expect(values['paced/appends-writers-user'] + values['paced/appends-writers-system']).toBeGreaterThan(0)
    for (const name of ['timer-actors', 'timer-writers-system', 'asks-syncs'])
      expect(values[`paced/${name}`], name).toBe(0)
    expect(stderr).toMatch(/^\| only the timer( \| [\d.,]+){8} \|$/m)
    expect(await readdir(directory)).toEqual([])
  })

  it('compares warm threads with plain files, in a table for the page', { tags: 'deep' }, async () => {
    const { stdout, stderr } = await bench('--json', '--rounds', '1', '--scale', '0.001', '--only', 'warm-threads')
    expect(JSON.parse(stdout).figures[0].ratio).toBeGreaterThan(0)
    expect(stderr).toMatch(/^\| ten warm threads, no sync \| [\d,]+ \| [\d,]+ \| [\d.]+ \(/m)
  })

  it('measures appends to topics that each have a reader', { tags: 'deep', timeout: 180_000 }, async () => {
    const { stdout } = await bench('--json', '--rounds', '1', '--scale', '0.001', '--only', 'followed-host')
    const values = valuesOf(stdout)
    expect(Object.keys(values)).toEqual(['followed-host/8', 'followed-host/48', 'followed-host/200'])
    for (const value of Object.values(values)) expect(value).toBeGreaterThan(0)
  })

  it('measures stages, and finds the threads of each role', { tags: 'deep', timeout: 180_000 }, async () => {
    const cases = ['stage-speed', 'stage-delay', 'stage-cpu', 'subscription-cpu']
    const { stdout } = await bench('--json', '--rounds', '1', '--scale', '0.02', '--only', ...cases)
    const values = valuesOf(stdout)
    for (const name of [
      'stage-speed/two-threads',
      'stage-speed/piscina',
      'stage-delay/backlog-busy',
      'stage-delay/idle',
      'stage-cpu/copying-main',
      'stage-cpu/copying-actors',
      'stage-cpu/copying-writers',
      'subscription-cpu/actor-from-actor-actors',
      'subscription-cpu/entities-from-main-entities',
    ])
      expect(values[name], name).toBeGreaterThan(0)
    expect(values['stage-cpu/busy-actors']).toBeGreaterThan(values['stage-cpu/copying-actors'])
    expect(values['subscription-cpu/entities-from-main-actors']).toBe(0)
    expect(await readdir(directory)).toEqual([])
  })

  it("compares the example's pipeline with one on Redis", { tags: 'deep', timeout: 300_000 }, async () => {
    const { stdout } = await bench('--json', '--rounds', '1', '--scale', '0.01', '--only', 'pipeline')
    const { figures } = JSON.parse(stdout)
    const rates = [1, 100].flatMap((visits) => ['stored', 'accepted', 'ceiling'].map((kind) => `${kind}-${visits}`))
    expect(figures).toMatchObject([...rates, 'cpu-at-1000', 'cpu-at-10'].map((name) => ({ name: `pipeline/${name}` })))
    for (const { ratio } of figures) expect(ratio).toBeGreaterThan(0)
    expect(await readdir(directory)).toEqual([])
  })

  it('prints a profile of each thread with --profile', async () => {
    const { stdout } = await bench('--profile', 'os-100', '--scale', '0.002')
    expect(stdout).toMatch(/walrus-writer-0: [\d.]+ s\n/)
    expect(stdout).toMatch(/produceInThread: [\d.]+ s\n/)
    expect(stdout).toMatch(/main thread: [\d.]+ s\n/)
  })

  it('rejects an unknown case, and lists the valid names', async () => {
    await expect(bench('--only', 'nonsense')).rejects.toMatchObject({
      code: 2,
      stderr: expect.stringContaining('os-727'),
    })
  })
})
