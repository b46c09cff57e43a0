import { describe, expect, it } from 'vitest'
import { FrameReader, frameOf } from '#cluster/net/wire/frame-reader.js'

describe('a frame reader', () => {
  it('finds the same frames wherever the stream is split', () => {
    const bytes = Buffer.concat([frameOf('a'), frameOf('refused'), frameOf(''), frameOf('héé'), frameOf('b')])
    const expected = ['a', 'refused', 'refused', 'héé', 'b']
    for (let first = 0; first <= bytes.length; first++) {
      for (let second = first; second <= bytes.length; second++) {
        const reader = new FrameReader(5)
        const found: string[] = []
        for (const chunk of [bytes.subarray(0, first), bytes.subarray(first, second), bytes.subarray(second)]) {
          reader.add(chunk)
          for (let body = reader.next(); body !== undefined; body = reader.next()) found.push(body.toString())
        }
        expect(found, `cut at ${first} and ${second}`).toEqual(expected)
      }
    }
  })

  it('allocates no buffer for a refused body', () => {
    const reader = new FrameReader(5)
    reader.add(Buffer.from('ffffffff00', 'hex'))
    expect(reader.next()).toBe('refused')
    expect(reader.next()).toBeUndefined()
    expect(reader.skipBytes).toBe(0xffff_ffff - 1)
  })
})
