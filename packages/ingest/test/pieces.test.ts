import { describe, expect, it } from 'vitest'
import { chainNext, emptyContent, isSameContent, mark, recordHash, tailOf } from '#ingest/checksum.js'
import { Packer } from '#ingest/produce/packer.js'
import { Tally } from '#ingest/report/tally.js'
import { Sequencer } from '#ingest/thread/sequencer.js'
import { differences } from '#ingest/verify/verify.js'

it('a sequencer emits values in order, whatever order they arrive in', () => {
  const taken: string[] = []
  const sequencer = new Sequencer<string>((value) => taken.push(value))
  for (const sequence of [2, 0, 3]) sequencer.put(sequence, String(sequence))
  expect(taken).toEqual(['0'])
  for (const sequence of [4, 1]) sequencer.put(sequence, String(sequence))
  expect(taken).toEqual(['0', '1', '2', '3', '4'])
})

describe('a tally', () => {
  const content = { records: 1, bytes: 10, sum: 0xffff_ffff }

  it('numbers the lines of each file separately', () => {
    const reported: string[] = []
    const tally = new Tally(({ file, line }) => reported.push(`${file}:${line}`))
    const reject = { line: 2, reason: 'bad' }
    const there = { records: 0, bytes: 0, sum: 0 }
    const result = { lines: 10, sourceBytes: 100, content, there, emptyLines: 0, rejectsCount: 1, rejects: [reject] }
    tally.add({ ...result, file: 'a', fileIndex: 0 })
    tally.add({ ...result, file: 'a', fileIndex: 0 })
    tally.add({ ...result, file: 'a', fileIndex: 1 })
    expect(reported).toEqual(['a:3', 'a:13', 'a:3'])
    expect(tally.position).toEqual({ file: 'a', line: 10, byte: 100 })
    expect(tally).toMatchObject({
      bytesRead: 300,
      rejectsCount: 3,
      content: { records: 3, bytes: 30, sum: 0xffff_fffd },
    })
  })
})

describe('checksums', () => {
  const [one, two] = [Buffer.from('one'), Buffer.from('two')].map((value) => recordHash(value, null))

  it('reveal both reordered records (through the chain) and changed values (through the content check)', () => {
    expect(chainNext(chainNext(0, one), two)).not.toBe(chainNext(chainNext(0, two), one))
    expect(isSameContent({ records: 1, bytes: 3, sum: one }, { records: 1, bytes: 3, sum: two })).toBe(false)
  })

  it('include the key, and distinguish an empty key from a missing one', () => {
    const value = Buffer.from('value')
    const hashes = [null, '', 'key', 'kez'].map((key) => recordHash(value, key))
    expect(new Set(hashes).size).toBe(4)
    expect(recordHash(value, Buffer.from('key'))).toBe(hashes[2])
    // The boundary between key and value matters too.
    expect(recordHash(Buffer.from('yvalue'), 'ke')).not.toBe(hashes[2])
  })
})

describe('a packer', () => {
  it('assigns all records of a key to one stream, in order, with their line numbers', () => {
    const bytes = Buffer.from('a\nb\n\nc\nd')
    const packer = new Packer(bytes, { partitions: 3, stream: 1 })
    const positions = [0, 2, 5, 7]
    const keys = ['x', 'y', 'x', 'y']
    positions.forEach((position, index) => {
      packer.add({ value: bytes.subarray(position, position + 1), key: keys[index], position })
    })
    const records = packer.build().flatMap(({ stream, values, ends, lines, keys: packKeys }) => {
      return [...ends].map((end, index) => {
        const text = Buffer.from(values.subarray(index === 0 ? 0 : ends[index - 1], end)).toString()
        return { stream, text, line: lines[index], key: packKeys![index] }
      })
    })
    for (const key of ['x', 'y']) {
      const ofKey = records.filter((record) => record.key === key)
      expect(new Set(ofKey.map(({ stream }) => stream)).size).toBe(1)
      expect(ofKey.map(({ text, line }) => `${text}${line}`)).toEqual(key === 'x' ? ['a0', 'c3'] : ['b1', 'd4'])
    }
  })

  it('scans each byte only once, even if one line contains many records', () => {
    const bytes = new Uint8Array(1000)
    const scanned: number[] = []
    const watched = Object.assign(bytes, {
      indexOf(byte: number, from = 0) {
        const at = Uint8Array.prototype.indexOf.call(bytes, byte, from)
        scanned.push((at === -1 ? bytes.length : at + 1) - from)
        return at
      },
    })
    const packer = new Packer(watched, { partitions: 3, stream: 1 })
    for (let position = 0; position < 900; position += 10) packer.add({ value: bytes, key: 'x', position })
    expect(scanned.reduce((sum, count) => sum + count, 0)).toBe(1000)
  })

  it('uses the given stream for records that have no key', () => {
    const packer = new Packer(Buffer.from('a'), { partitions: 3, stream: 2 })
    packer.add({ value: Buffer.from('a'), key: undefined, position: 0 })
    expect(packer.build()).toMatchObject([{ stream: 2, keys: [] }])
  })
})

describe('verification', () => {
  const chain = { partition: 0, producerId: 7, first: 0, records: 2, chain: 99 }
  const content = { records: 2, bytes: 6, sum: 5 }
  const reply = { content, chains: [chain] }
  const found = (replies: (typeof reply)[], sent = [chain], source = content) => {
    return differences({ chainsSent: sent, contentSource: source }, replies)
  }

  it('finds no differences if the records match', () => {
    expect(found([reply])).toEqual([])
    expect(found([], [], emptyContent())).toEqual([])
  })

  it('compares only the remaining records of a trimmed partition', () => {
    const tail = { ...chain, first: 1, records: 1 }
    const trimmed = { content: emptyContent(), chains: [tail], trimmed: { partition: 0, tails: [tail] } }
    expect(found([trimmed])).toEqual([])
    expect(found([{ ...trimmed, chains: [{ ...tail, chain: 98 }] }])).toHaveLength(1)
    expect(found([trimmed], [chain, { ...chain, partition: 1 }])).toHaveLength(1)
  })

  it('can start at almost any record of a chain', () => {
    const sent = { ...chain, first: 10, records: 0, chain: 0 }
    const values = [0]
    while (sent.records < 200_000) {
      sent.chain = chainNext(sent.chain, ++sent.records)
      values.push(sent.chain)
      mark(sent)
    }
    for (const remaining of [1, 511, 512, 513, 8191, 8192, 8200, 131_073, 199_999, 200_000]) {
      const { first, records, start } = tailOf(sent, 200_010 - remaining)!
      expect([first + records, start]).toEqual([200_010, values[first - 10]])
      expect(records).toBeLessThanOrEqual(remaining)
      expect(records).toBeGreaterThanOrEqual(remaining < 512 ? remaining : remaining * 0.96)
    }
    expect(tailOf(sent, 200_010)).toBeUndefined()
  })

  it.each([
    ['a missing record', [{ content: { records: 1, bytes: 3, sum: 4 }, chains: [{ ...chain, records: 1 }] }], 2],
    ['a missing partition', [], 2],
    ['different content', [{ content: { ...content, sum: 6 }, chains: [chain] }], 1],
    ['a different order', [{ content, chains: [{ ...chain, chain: 98 }] }], 1],
    ['records that were never sent', [{ content, chains: [chain, { ...chain, partition: 1 }] }], 1],
  ])('reports %s', (_, replies, count) => {
    expect(found(replies)).toHaveLength(count)
  })
})
