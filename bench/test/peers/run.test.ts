import { describe, expect, it } from 'vitest'
import { parseArguments, repeatOptions } from '../../dist/peers/arguments.js'
import { parseReport } from '../../dist/peers/node-driver/db-bench-report.js'
import { clientMebibytes } from '../../dist/peers/peer/kafka.js'
import type { InstalledPeer } from '../../dist/peers/peer.js'
import { whyUnable } from '../../dist/peers/run/contenders.js'
import { parseUsage } from '../../dist/peers/run/processes.js'
import { inOrderOf } from '../../dist/peers/run/rounds.js'
import { countCalls } from '../../dist/peers/run/syncs.js'
import {
  PAYLOAD_WORKLOADS,
  READER_WORKLOADS,
  SEED_WORKLOADS,
  steadyWorkload,
  TOPIC_WORKLOADS,
} from '../../dist/peers/workload.js'

const NAMES = { peers: ['kafka', 'redis'], workloads: ['none-10', 'each-1'] }

describe('the argument parser of bench:peers', () => {
  it('accepts several names after one option', () => {
    expect(repeatOptions(['--only', 'a', 'b', '--json', '--workload', 'c'])).toEqual([
      ...['--only', 'a', '--only', 'b', '--json', '--workload', 'c'],
    ])
    const chosen = parseArguments(['--only', 'kafka', 'redis', '--workload', 'each-1', '--seconds', '0.5'], NAMES)
    expect(chosen).toMatchObject({ only: ['kafka', 'redis'], workloads: ['each-1'], seconds: 0.5, rounds: 7 })
  })

  it('leaves a setting undefined if resumed results can supply it', () => {
    const chosen = parseArguments(['--resume', 'some.json', '--minutes', '60'], NAMES)
    expect(chosen).toMatchObject({ resume: 'some.json', minutes: 60, only: [], workloads: [], rounds: 7 })
    expect(chosen.seconds).toBeUndefined()
    expect(parseArguments([], NAMES).minutes).toBe(Number.POSITIVE_INFINITY)
  })

  it('rejects unknown names and invalid numbers, and states what is valid', () => {
    expect(() => parseArguments(['--only', 'mysql'], NAMES)).toThrow("unknown peer 'mysql'; choose from: kafka, redis")
    expect(() => parseArguments(['--rounds', '1.5'], NAMES)).toThrow('--rounds must be a positive integer')
  })
})

describe('the peers', () => {
  const peer = (parts: Partial<InstalledPeer>): InstalledPeer => ({
    version: '1',
    settings: () => '',
    driver: { file: '', arguments: [] },
    ...parts,
  })

  it('report why they skip a workload', () => {
    const cannot = { tail: 'nobody follows', topics: 'one topic', readers: 'one reader' }
    const reasons = [SEED_WORKLOADS[0], steadyWorkload(1), TOPIC_WORKLOADS[0], READER_WORKLOADS[0]].map((workload) =>
      whyUnable(peer({ cannot }), workload),
    )
    expect(reasons).toEqual([undefined, 'nobody follows', 'one topic', 'one reader'])
    expect(whyUnable(peer({ unable: ({ durability }) => durability }), SEED_WORKLOADS[0])).toBe('none')
  })

  it('run in reverse order in every second round', () => {
    expect([0, 1, 2].map((round) => inOrderOf(round, ['a', 'b', 'c']).join(''))).toEqual(['abc', 'cba', 'abc'])
  })

  it('get a heap sized for the workload if they use the Kafka client', () => {
    const [seed] = SEED_WORKLOADS
    expect(clientMebibytes('original', seed)).toBe(512)
    expect(clientMebibytes('tuned', seed)).toBe(512 + 10 * 64)
    // The values alone are 251 MiB, and are held twice while they are read.
    expect(clientMebibytes('original', PAYLOAD_WORKLOADS[PAYLOAD_WORKLOADS.length - 1])).toBe(512 + 3 * 251)
  })
})

describe('process resource usage', () => {
  it('is parsed from /proc and includes child processes, even if the command name contains parentheses', () => {
    const stat = '12 (a (strange) name) S 1 12 12 0 -1 4194304 100 0 0 0 250 50 70 30 20 0 3 0 100 1000 10 1 1'
    const io = 'rchar: 5\nwchar: 700\nsyscr: 1\nsyscw: 1\nread_bytes: 0\nwrite_bytes: 4096\ncancelled_write_bytes: 1\n'
    const status = 'Name:\tx\nVmHWM:\t    2048 kB\nVmRSS:\t 1000 kB\n'
    expect(parseUsage(stat, io, status)).toEqual({
      cpuSeconds: 4,
      bytesWritten: 700,
      bytesDirtied: 4096,
      residentBytesMax: 2 * 2 ** 20,
    })
  })
})

describe('the db_bench report parser', () => {
  const output = [
    'DB path: [/some/path]',
    'fillseq      :     187.528 micros/op 50294 ops/sec 3.977 seconds 200000 operations;   37.3 MB/s',
  ].join('\n')

  it('extracts the operation count and the duration', () => {
    expect(parseReport('fillseq', output)).toEqual({ operations: 200_000, seconds: 3.977 })
  })

  it('returns undefined for a benchmark that has no summary', () => {
    expect(parseReport('readseq', output)).toBeUndefined()
  })
})

describe('the sync call counter', () => {
  it('counts a call once if it was interrupted and resumed', () => {
    const text = [
      '10    fdatasync(5)                      = 0',
      '11    fsync(7 <unfinished ...>',
      '10    fdatasync(5)                      = 0',
      '11    <... fsync resumed>)              = 0',
      '11    +++ exited with 0 +++',
    ].join('\n')
    expect(countCalls(text)).toEqual({ fdatasync: 2, fsync: 1 })
  })
})
