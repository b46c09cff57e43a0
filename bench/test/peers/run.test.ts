import { describe, expect, it } from 'vitest'
import { parseArguments, repeatOptions } from '../../dist/peers/arguments.js'
import { clientMebibytes } from '../../dist/peers/peer/kafka.js'
import { parseUsage } from '../../dist/peers/run/processes.js'
import { inOrderOf, planOf } from '../../dist/peers/run/rounds.js'
import { WORKLOADS } from '../../dist/peers/workload.js'
import { someResults } from './fixtures.js'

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
    const chosen = parseArguments(['--resume', 'some.json'], NAMES)
    expect(chosen).toMatchObject({ resume: 'some.json', only: [], workloads: [], rounds: 7 })
    expect(chosen.seconds).toBeUndefined()
  })

  it('rejects unknown names and invalid numbers, and states what is valid', () => {
    expect(() => parseArguments(['--only', 'mysql'], NAMES)).toThrow("unknown peer 'mysql'; choose from: kafka, redis")
    expect(() => parseArguments(['--rounds', '1.5'], NAMES)).toThrow('--rounds must be a positive integer')
  })
})

describe('the peers', () => {
  it('run in reverse order in every second round', () => {
    expect([0, 1, 2].map((round) => inOrderOf(round, ['a', 'b', 'c']).join(''))).toEqual(['abc', 'cba', 'abc'])
  })

  it('get a heap sized for the workload if they use the Kafka client', () => {
    expect(WORKLOADS.map(clientMebibytes)).toEqual([512 + 10 * 64, 512 + 10 * 128, 512 + 128])
  })
})

describe('the run plan', () => {
  it('alternates the workloads, and skips the rounds that earlier results contain', () => {
    const results = someResults()
    results.settings.rounds = 4
    const steps = planOf(results, WORKLOADS.slice(0, 2)).map(({ workload, round }) => `${workload.name} ${round}`)
    expect(steps).toEqual(['each-10 0', 'each-10 1', 'each-10 2', 'none-10 3', 'each-10 3'])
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
