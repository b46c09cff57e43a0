import { describe, expect, it } from 'vitest'
import { decodePayloads, encodePayloads, firstValue, makePayloads, VALUES } from '../../dist/peers/payloads.js'
import { SEED_PAYLOAD, topicNames, WORKLOADS } from '../../dist/peers/workload.js'

const bytesOf = (seed: number): Buffer => Buffer.concat(makePayloads(seed, SEED_PAYLOAD))

describe('the benchmark payloads', () => {
  it('are identical for the same seed, and differ between seeds', () => {
    expect(bytesOf(1).equals(bytesOf(1))).toBe(true)
    expect(bytesOf(1).equals(bytesOf(2))).toBe(false)
  })

  it('are all distinct, so that a lost or reordered record is detected', () => {
    const values = makePayloads(1, SEED_PAYLOAD).map((value) => Buffer.from(value).toString('base64'))
    expect(new Set(values).size).toBe(VALUES)
  })

  it("have lengths that span the workload's range", () => {
    const lengths = makePayloads(1, SEED_PAYLOAD).map(({ length }) => length)
    const average = lengths.reduce((sum, length) => sum + length, 0) / lengths.length
    expect(Math.min(...lengths)).toBeGreaterThanOrEqual(500)
    expect(Math.min(...lengths)).toBeLessThan(520)
    expect(Math.max(...lengths)).toBeLessThanOrEqual(1024)
    expect(Math.max(...lengths)).toBeGreaterThan(1004)
    expect(average).toBeGreaterThan(735)
    expect(average).toBeLessThan(790)
    expect(makePayloads(1, { least: 16, most: 16 }).every(({ length }) => length === 16)).toBe(true)
  })

  it('survive a round trip through the payload file format', () => {
    const values = makePayloads(3, SEED_PAYLOAD)
    const decoded = decodePayloads(encodePayloads(values))
    expect(decoded.map(({ length }) => length)).toEqual(values.map(({ length }) => length))
    expect(Buffer.concat(decoded).equals(Buffer.concat(values))).toBe(true)
  })

  it('start at a different value for each producer', () => {
    const begins = Array.from({ length: 16 }, (_, producer) => firstValue(producer, VALUES))
    expect(new Set(begins).size).toBe(16)
    expect(begins[0]).toBe(0)
  })
})

describe('the workloads', () => {
  it('have unique names', () => {
    const names = WORKLOADS.map(({ name }) => name)
    expect(new Set(names).size).toBe(names.length)
  })

  it('have a topic for each producer', () => {
    expect(topicNames(3)).toEqual(['topic-0', 'topic-1', 'topic-2'])
  })

  it('include only one workload that awaits each acknowledgement', () => {
    expect(WORKLOADS.filter(({ depth }) => depth === 1).map(({ name }) => name)).toEqual(['each-1-wait'])
  })
})
