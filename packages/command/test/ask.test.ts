import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { connect, createServer, type Socket } from 'node:net'
import path from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { encodeMessage } from '#cluster/net/wire/binary-protocol.js'
import { CLUSTER_DEFAULT, withCluster } from '#command/options/hints.js'
import { parseAddress } from '#command/options/option-values.js'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { frame, serve } from '../../cluster/test/support/text-connection.js'
import { walrus } from './support/walrus-command.js'

async function cluster() {
  const { handler: door, server } = await serve()
  const address = ['--cluster', `127.0.0.1:${server.port}`]
  return { door, ask: (...words: string[]) => walrus([...words, ...address]), address }
}

/** Starts a server that is not a node. Nothing can listen on `deafPort`, because an outgoing connection occupies it. */
async function foreign(greet: (socket: Socket) => void): Promise<{ port: number; deafPort: number }> {
  const sockets: Socket[] = []
  const server = createServer((socket) => {
    sockets.push(socket.on('error', () => {}))
    greet(socket)
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as { port: number }
  const client = connect(port, '127.0.0.1')
  client.on('error', () => {})
  await once(client, 'connect')
  onTestFinished(() => {
    client.destroy()
    for (const socket of sockets) socket.destroy()
    server.close()
  })
  return { port, deafPort: client.localPort! }
}

describe('walrus register, put, get, state, metrics', () => {
  it("print the node's reply", async () => {
    const { ask, door } = await cluster()
    const ok = { code: 0, stdout: 'OK\n', stderr: '' }
    expect(await ask('register', 'trips')).toEqual(ok)
    expect(await ask('put', 'trips', ' to  Rome ')).toEqual(ok)
    expect(await ask('put', 'trips', 'OK')).toEqual(ok)
    expect(await ask('get', 'trips')).toEqual({ code: 0, stdout: ' to  Rome\n', stderr: '' })
    expect(JSON.parse((await ask('get', 'trips', '--json')).stdout)).toEqual({ topic: 'trips', payload: 'OK' })
    expect(JSON.parse((await ask('get', 'trips', '--json')).stdout)).toEqual({ topic: 'trips', payload: null })
    expect((await ask('get', 'trips')).stdout).toBe('EMPTY\n')
    expect(JSON.parse((await ask('state', 'trips')).stdout)).toEqual(await door.state('trips'))
    expect(JSON.parse((await ask('metrics')).stdout)).toEqual(await door.metrics())
  })

  it('print a notice while they wait, and fail after --timeout', async () => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
    onTestFinished(() => void vi.useRealTimers())
    const { ask, door } = await cluster()
    await door.register('t')
    door.put = async () => void vi.advanceTimersByTime(3000)
    const waiting = expect.stringMatching(
      /^(127.0.0.1:\d+) has not answered yet; still waiting \('walrus cluster status --cluster \1' shows/,
    )
    expect(await ask('put', 't', 'x')).toEqual({ code: 0, stdout: 'OK\n', stderr: waiting })
    door.put = () => {
      vi.advanceTimersByTime(2000)
      return new Promise((resolve) => onTestFinished(() => resolve()))
    }
    const late = expect.stringMatching(/^UNKNOWN_OUTCOME: 127.0.0.1:\d+ has not answered within 2 s/)
    expect(await ask('put', 't', 'x', '--timeout', '2')).toEqual({ code: 1, stdout: '', stderr: late })
    vi.useRealTimers()
  })

  it('add --cluster to the commands that an error suggests', async () => {
    const { ask, door } = await cluster()
    door.register = () =>
      Promise.reject(new Error("look with 'walrus cluster status', or run 'walrus cluster drain 2' or 'walrus verify'"))
    expect((await ask('register', 't')).stderr).toMatch(
      /'walrus cluster status (--cluster 127.0.0.1:\d+)', or run 'walrus cluster drain 2 \1' or 'walrus verify --dir DIR --namespace node-ID'\n$/,
    )
    expect(withCluster("'walrus cluster wait'", ['[::1]:8081', '[::1]:8082'])).toBe(
      "'walrus cluster wait --cluster [::1]:8081,[::1]:8082'",
    )
    for (const given of [undefined, CLUSTER_DEFAULT])
      expect(withCluster("'walrus cluster wait'", given)).toBe("'walrus cluster wait'")
  })

  it('add the required credentials to a suggested command', () => {
    const hinted = (text: string, given: object = { tokenFile: 'my token' }) => withCluster(text, ['a:1'], given)
    expect(hinted("see 'walrus cluster status'")).toBe(
      `see 'walrus cluster status --cluster a:1 --token-file "my token"'`,
    )
    expect(hinted("'walrus token list'", { secretFile: 's', tlsCa: 'ca' })).toBe(
      "'walrus token list --cluster a:1 --secret-file s --tls-ca ca'",
    )
    expect(hinted("'walrus token list'", { hasSecretVariable: true })).toBe("'walrus token list --cluster a:1'")
    for (const [flags, rest] of [
      ['--monitor', ''],
      ["--operate --consume '*'", ''],
      ['--consume t', ' to read, or'],
    ]) {
      const grant = `grant it with: walrus token grant app.example ${flags}`
      expect(hinted(grant + rest)).toBe(`${grant} --cluster a:1 --secret-file PATH${rest}`)
    }
    const mention = "use the whole line that 'walrus token create' printed"
    expect(hinted(mention)).toBe(mention)
  })

  it('read the payload of a put from standard input', async () => {
    const { address, door } = await cluster()
    await door.register('t')
    expect((await walrus(['put', 't', ...address], 'two\nlines\n')).code).toBe(0)
    const tooLong = await walrus(['put', 't', ...address], 'x'.repeat(65_536))
    expect(tooLong).toMatchObject({ code: 1, stderr: expect.stringMatching(/^RECORD_TOO_LARGE: .*65536/) })
    expect(await walrus(['put', 't', ...address], Uint8Array.of(0xff))).toMatchObject({
      code: 1,
      stderr: 'ERR invalid utf-8\n',
    })
    expect(door.topics.get('t')!.entries).toEqual(['two\nlines'])
  })

  it('print an ERR reply and exit with 1', async () => {
    const { ask } = await cluster()
    expect(await ask('get', 'nope')).toEqual({ code: 1, stdout: '', stderr: 'ERR unknown topic nope\n' })
  })

  it('reject a topic name with a space, which the protocol would read as a topic and a payload', async () => {
    const { ask, door } = await cluster()
    await door.register('my')
    const { code, stderr } = await ask('put', 'my trips', 'x')
    expect(stderr).toMatch(/without white space/)
    expect(code).toBe(2)
    expect(door.topics.get('my')!.entries).toEqual([])
  })

  it('accept an address only as HOST:PORT', () => {
    expect(parseAddress('node-1.example:8080')).toEqual({ host: 'node-1.example', port: 8080 })
    expect(parseAddress('[::1]:1')).toEqual({ host: '::1', port: 1 })
    for (const text of [
      'localhost',
      'localhost:',
      ':8080',
      '::1:8080',
      'localhost:0',
      'localhost:65536',
      'a:1 ',
      'a:1:2',
    ]) {
      expect(() => parseAddress(text), text).toThrow(/HOST:PORT/)
    }
  })

  it.each(['metrics', 'cluster status'])(
    'report the address when the connection is refused (walrus %s)',
    async (words) => {
      const { deafPort } = await foreign(() => {})
      const { code, stderr } = await walrus([...words.split(' '), '--cluster', `127.0.0.1:${deafPort}`])
      expect(stderr).toMatch(new RegExp(`^NOT_CONNECTED: .*127.0.0.1:${deafPort} \\(connection refused\\).*--cluster`))
      expect(code).toBe(1)
    },
  )

  it.each([
    [
      'speaks another protocol',
      (socket: Socket) => socket.write('HTTP/1.1 400 Bad Request\r\n\r\n'),
      /^NOT_CONNECTED: .* is not the client port/,
    ],
    [
      'is the Raft port of a node',
      (socket: Socket) => socket.write(encodeMessage({ version: 1, node: 1, generation: 1, disk: '', cluster: '' })),
      /^NOT_CONNECTED: [ -~]* is not the client port [ -~]*\n$/,
    ],
    [
      'sends an unexpected reply',
      (socket: Socket) => socket.once('data', () => socket.write(frame('EMPTY'))),
      /^NOT_CONNECTED: .* is not the client port/,
    ],
    [
      'closes the connection without a reply',
      (socket: Socket) => socket.once('data', () => socket.end()),
      /^UNKNOWN_OUTCOME/,
    ],
  ])('report a server that %s', async (_, greet, message) => {
    const { port } = await foreign(greet)
    const { code, stdout, stderr } = await walrus(['put', 't', 'x', '--cluster', `127.0.0.1:${port}`])
    expect(stderr).toMatch(message)
    expect({ code, stdout }).toEqual({ code: 1, stdout: '' })
  })
})

describe('walrus cluster, serve', () => {
  it("point to the subcommand's help after a usage error", async () => {
    const { code, stderr } = await walrus(['cluster', 'drain'])
    expect(stderr).toMatch(/\(see walrus cluster drain --help\)\n$/)
    expect(code).toBe(2)
  })

  it('suggest a remedy if the data directory is a file', async () => {
    const file = path.join(temporaryDirectory(), 'file')
    writeFileSync(file, '')
    const { code, stderr } = await walrus(['serve', '--data-dir', file])
    expect(stderr).toMatch(/^ENOTDIR: .*file.*; choose another directory/)
    expect(code).toBe(1)
  })
})

describe('walrus repl', () => {
  it('sends each piped line unchanged, and prints the replies in order', async () => {
    const { address, door } = await cluster()
    const lines = ['REGISTER t', 'PUT t a\u2028 b', '', 'GET t\r', 'GET t', 'exit', 'PUT t never']
    expect(await walrus(['repl', ...address], lines.join('\n'))).toEqual({
      code: 0,
      stdout: 'OK\nOK\nOK a\u2028 b\nEMPTY\n',
      stderr: '',
    })
    expect(door.topics.get('t')!.entries).toHaveLength(1)
  })

  it('exits with 1 if a piped command gets an ERR reply', async () => {
    const { address } = await cluster()
    const result = await walrus(['repl', ...address], 'GET nope\nREGISTER t')
    expect(result).toEqual({ code: 1, stdout: 'ERR unknown topic nope\nOK\n', stderr: '' })
  })
})
