import { describe, expect, it } from 'vitest'
import type { Results } from '../../dist/peers/results.js'
import { resumeResults } from '../../dist/peers/resume.js'
import { someCalls, someJobs, somePipeline, someResults } from './fixtures.js'

/** Results before the first round. */
function freshResults(): Results {
  const results = someResults()
  for (const { workloads } of results.peers) for (const found of workloads) found.rounds = []
  return results
}

const roundsOf = (results: Results, peer: string) =>
  results.peers.find(({ name }) => name === peer)?.workloads.map(({ rounds }) => rounds.length)

describe('resumed results', () => {
  it('keep their earlier rounds', () => {
    const results = resumeResults(freshResults(), someResults())
    expect(results.peers).toEqual(someResults().peers)
  })

  it('keep the pipeline, the calls and the jobs', () => {
    const parts = { pipeline: somePipeline(), calls: someCalls(), jobs: someJobs() }
    expect(resumeResults(freshResults(), { ...someResults(), ...parts })).toMatchObject(parts)
  })

  it('keep peers and workloads that are no longer selected', () => {
    const fresh = freshResults()
    fresh.peers = fresh.peers.filter(({ name }) => name !== 'kafka-tuned')
    fresh.settings.workloads = [{ ...fresh.settings.workloads[0], name: 'another' }]
    for (const { workloads } of fresh.peers) for (const found of workloads) found.workload = 'another'
    const results = resumeResults(fresh, someResults())
    expect(roundsOf(results, 'kafka-tuned')).toEqual([3])
    expect(roundsOf(results, 'walrus-node')).toEqual([0, 3])
    expect(results.settings.workloads.map(({ name }) => name)).toEqual(['another', 'none-10'])
  })

  it('list workloads in the order of a full run, regardless of which was measured last', () => {
    const fresh = freshResults()
    fresh.settings.workloads = [{ ...fresh.settings.workloads[0], name: 'each-10' }]
    expect(resumeResults(fresh, someResults()).settings.workloads.map(({ name }) => name)).toEqual([
      'none-10',
      'each-10',
    ])
  })

  it('keep the rounds of a peer that can no longer be set up', () => {
    const fresh = freshResults()
    fresh.peers[1] = { ...fresh.peers[1], version: null, missing: 'no network', workloads: [] }
    expect(roundsOf(resumeResults(fresh, someResults()), 'kafka-tuned')).toEqual([3])
  })

  it('allow a failed peer to be retried', () => {
    const earlier = someResults()
    earlier.peers[1].workloads[0] = { ...earlier.peers[1].workloads[0], rounds: [null], unable: 'failed: once' }
    const [, kafka] = resumeResults(freshResults(), earlier).peers
    expect(kafka.workloads[0]).toMatchObject({ rounds: [null] })
    expect(kafka.workloads[0].unable).toBeUndefined()
  })

  it('are rejected if the machine, run length or peer version differs', () => {
    const other = freshResults()
    other.machine.processor = 'Another'
    expect(() => resumeResults(other, someResults())).toThrow('the machine: A processor, 2 cores')
    const longer = freshResults()
    longer.settings.seconds = 9
    expect(() => resumeResults(longer, someResults())).toThrow('the settings: 2 s after a warm-up of 1 s')
    const newer = freshResults()
    newer.peers[1].version = '2.0.0'
    expect(() => resumeResults(newer, someResults())).toThrow(
      'kafka-tuned: 1.2.3 in the resumed results, but 2.0.0 here',
    )
  })
})
