import { describe, expect, it, vi } from 'vitest'
import { frame, serve } from '../support/text-connection.js'

describe('the text protocol', () => {
  it('registers a topic, appends entries, and delivers each entry once', async () => {
    const { connect } = await serve()
    const [first, second] = [connect(), connect()]
    expect(await first.ask('REGISTER trips', 'REGISTER trips', 'PUT trips a', 'PUT trips b')).toEqual(
      Array(4).fill('OK'),
    )
    expect(await second.ask('GET trips')).toEqual(['OK a'])
    expect(await first.ask('GET trips', 'GET trips')).toEqual(['OK b', 'EMPTY'])
  })

  it('answers STATE with compact JSON, with the fields in the order that clients expect', async () => {
    const { connect } = await serve()
    const client = connect()
    await client.ask('REGISTER t', 'PUT t 1', 'PUT t 2', 'PUT t 3', 'PUT t 4')
    expect(await client.ask('STATE t')).toEqual([
      '{"current_segment":2,"leader_node":1,"last_sealed_entry_offset":3,"sealed_segments":{"1":3},"segment_leaders":{"1":1,"2":1}}',
    ])
  })

  it('answers METRICS with indented JSON', async () => {
    const { connect, handler } = await serve()
    const [metrics] = await connect().ask('METRICS')
    expect(metrics).toMatch(/^\{\n {2}"id": 1,\n/)
    expect(JSON.parse(metrics)).toEqual(await handler.metrics())
  })

  it('answers FETCH without moving the cursor, and continues past the end of a sealed segment', async () => {
    const { connect } = await serve()
    const client = connect()
    await client.ask('REGISTER t', 'PUT t a', 'PUT t b', 'PUT t c', 'PUT t d  e')
    const asked = await client.ask('FETCH t 1 0', 'FETCH t 1 3', 'FETCH t 2 0', 'FETCH t 1 4', 'GET t')
    expect(asked).toEqual(['OK 1 a', 'OK 4 d  e', 'OK 1 d  e', 'EMPTY', 'OK a'])
  })

  it.each([
    ['', 'ERR invalid frame length'],
    [' ', 'ERR unknown command'],
    ['NOPE t', 'ERR unknown command'],
    ['put t x', 'ERR unknown command'],
    [' GET t', 'ERR unknown command'],
    ['toString', 'ERR unknown command'],
    ['REGISTER', 'ERR REGISTER requires a topic'],
    ['REGISTER ', 'ERR REGISTER requires a topic'],
    ['REGISTER  x', 'ERR REGISTER requires a topic'],
    ['PUT', 'ERR PUT requires a topic'],
    ['PUT  x', 'ERR PUT requires a topic'],
    ['PUT t', 'ERR PUT requires a payload'],
    ['PUT t \n', 'ERR PUT requires a payload'],
    ['GET', 'ERR GET requires a topic'],
    ['STATE', 'ERR STATE requires a topic'],
    ['FETCH', 'ERR FETCH requires a topic'],
    ['FETCH t 1', 'ERR FETCH requires a segment and an offset'],
    ['FETCH t 1 -1', 'ERR FETCH requires a segment and an offset'],
    ['PUT nope x', 'ERR unknown topic nope'],
    ['GET nope', 'ERR unknown topic nope'],
    ['STATE nope', 'ERR unknown topic nope'],
    ['FETCH nope 1 0', 'ERR unknown topic nope'],
    [Uint8Array.of(0x50, 0xff), 'ERR invalid utf-8'],
    // An encoded surrogate, which is invalid in UTF-8.
    [Buffer.from('505554207420eda080', 'hex'), 'ERR invalid utf-8'],
  ])('refuses %j with %j, and keeps the connection usable', async (request, refusal) => {
    const { connect } = await serve()
    const client = connect()
    expect(await client.ask('REGISTER t', request, 'PUT t x', 'GET t')).toEqual(['OK', refusal, 'OK', 'OK x'])
  })

  it.each([
    ['takes everything after the second space as the payload', 'PUT t  a  b c', ' a  b c'],
    ['drops trailing white space', 'PUT t a \t\r\n\v\f\u0085\u00a0\u1680\u2003\u2028\u2029\u202f\u205f\u3000', 'a'],
    ['does not treat a byte order mark as white space', 'PUT t a\ufeff', 'a\ufeff'],
    ['keeps characters whose last byte looks like white space', 'PUT t à\u{1f180}', 'à\u{1f180}'],
  ])('%s', async (_, request, payload) => {
    const { connect } = await serve()
    expect(await connect().ask('REGISTER t', request, 'GET t')).toEqual(['OK', 'OK', `OK ${payload}`])
  })

  it('replaces only the invalid bytes of a record that is not UTF-8', async () => {
    const { connect, handler } = await serve()
    const payload = Buffer.from('efbbbf61ff62', 'hex')
    vi.spyOn(handler, 'get').mockResolvedValue(payload)
    expect(await connect().ask('GET t')).toEqual(['OK \ufeffa\ufffdb'])
  })

  it('accepts a request of 65,536 bytes, and skips the body of a longer one', async () => {
    const { connect } = await serve()
    const longest = 'x'.repeat(65_536 - 'PUT t '.length)
    const answers = await connect().ask('REGISTER t', `PUT t ${longest}`, `PUT t ${longest}y`, 'GET t', 'GET t')
    expect(answers).toEqual(['OK', 'OK', 'ERR invalid frame length', `OK ${longest}`, 'EMPTY'])
  })

  it('never parses a refused body as requests', async () => {
    const { connect, handler } = await serve()
    const client = connect()
    const inner = frame('PUT t smuggled')
    expect(await client.ask('REGISTER t', Buffer.concat(Array(5000).fill(inner)), 'GET t')).toEqual([
      'OK',
      'ERR invalid frame length',
      'EMPTY',
    ])
    expect(handler.topics.get('t')!.entries).toEqual([])
  })

  it('closes the connection on an impossible frame length, once the earlier requests are answered', async () => {
    const { connect } = await serve()
    const client = connect()
    client.socket.write(Buffer.concat([frame('REGISTER t'), Buffer.from('GET / HTTP/1.1\r\n\r\n'), frame('GET t')]))
    expect(await client.rest()).toEqual(['OK', 'ERR invalid frame length'])
  })

  it('parses requests wherever they are split', async () => {
    const { connect, handler } = await serve()
    const [client, other] = [connect(), connect()]
    await client.ask('REGISTER t')
    const bytes = Buffer.concat([frame('PUT t é1'), frame('x'.repeat(70_000)), frame('PUT t 2')])
    const cuts = [...Array(14).keys(), 70_016, 70_017, 70_018, 70_019, 70_020, 70_024].map((at) => at + 1)
    for (const at of cuts) {
      client.socket.write(bytes.subarray(0, at))
      // A round trip on another connection gives the server time to read the first part separately.
      await other.ask('METRICS')
      client.socket.write(bytes.subarray(at))
      await client.answers(1 + 3 * (cuts.indexOf(at) + 1))
    }
    expect((await client.answers(1)).slice(1)).toEqual(cuts.flatMap(() => ['OK', 'ERR invalid frame length', 'OK']))
    expect(handler.topics.get('t')!.entries).toEqual(cuts.flatMap(() => ['é1', '2']))
  })

  it('parses requests that arrive byte by byte', async () => {
    const { connect } = await serve()
    const client = connect()
    for (const byte of Buffer.concat(['REGISTER t', 'PUT t é', 'GET t'].map((text) => frame(text)))) {
      client.socket.write(Uint8Array.of(byte))
      await new Promise(setImmediate)
    }
    expect(await client.answers(3)).toEqual(['OK', 'OK', 'OK é'])
  })

  it('sends all answers of one turn in a single write', async () => {
    const { connect } = await serve()
    const client = connect()
    await client.ask('REGISTER t', 'PUT t x')
    client.reads = 0
    expect(await client.ask('GET t', 'NOPE', 'METRICS')).toHaveLength(3)
    expect(client.reads).toBe(1)
  })
})
