// Access control of the console, on its own port and mounted in another server.

import { execFile } from 'node:child_process'
import { EventEmitter, once } from 'node:events'
import { existsSync, readdirSync, readFile, readFileSync, statSync, writeFileSync } from 'node:fs'
import { createServer, type IncomingMessage, type RequestListener, request, type ServerResponse } from 'node:http'
import http2 from 'node:http2'
import type { AddressInfo } from 'node:net'
import path from 'node:path'
import { json } from 'node:stream/consumers'
import { promisify } from 'node:util'
import { gzipSync } from 'node:zlib'
import express from 'express'
import Fastify, { type FastifyReply, type FastifyRequest } from 'fastify'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { consoleHandler, listenConsole, type Walrus } from 'walrus-log'
import { OPERATIONS } from '#console/operations/table.js'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { collectGarbage } from '../../core/test/support/collect-garbage.js'
import { CALL_HEADERS, call, send } from './support/http.js'
import { openLog } from './support/logs.js'
import { shared } from './support/shared.js'

const GROUP = { topic: 't', group: 'g' }
const ACTIONS = [
  ...['pauseGroup', 'resumeGroup', 'resetGroup', 'deleteGroup', 'redrive', 'discard', 'unschedule'],
  ...['runScheduled', 'pauseScheduled', 'resumeScheduled', 'retryNow', 'failNow', 'runReminder', 'deleteEntity'],
  ...[
    'send',
    'redriveEdited',
    'cancelJob',
    'retryJob',
    'retryJobs',
    'retryAllJobs',
    'retryDelayedJob',
    'retryDelayedJobs',
    'removeJob',
    'pauseQueue',
    'clearQueue',
  ],
]
const FOR_COMMANDS = [
  'createTopic',
  'alterTopic',
  'deleteTopic',
  'ingest',
  'trim',
  'holdConsumer',
  'nextOffsets',
  'closeConsumer',
]

const noteFile = ({ directory }: Walrus): string => path.join(directory, '.console')
const commandUrlOf = (walrus: Walrus): string => JSON.parse(readFileSync(noteFile(walrus), 'utf8')).url
const refused = (status: number, code: string) => ({ status, error: expect.objectContaining({ code }) })

const log = shared(async (atEnd) => {
  const { walrus } = await openLog(atEnd)
  const topic = await walrus.topic('t', { codec: 'utf8' })
  await topic.producer().append('a')
  await topic.consumer('g', { follow: false }).each(() => {})
  const server = await listenConsole(walrus, { allowedHosts: ['Console.test'] })
  atEnd(() => server.close())
  return { walrus, topic, url: server.url, port: server.port }
})

describe('listenConsole', () => {
  test('binds to loopback, and requires its token', async () => {
    const { url, port } = await log()
    expect(url).toMatch(new RegExp(`^http://127\\.0\\.0\\.1:${port}/[\\w-]{32}/$`))
    const { origin, pathname } = new URL(url)
    const token = pathname.slice(1, -1)
    for (const wrong of ['', token.slice(1), `${token}x`, 'x'.repeat(32), `x/${token}`]) {
      expect((await send(`${origin}/${wrong}/`)).status, wrong).toBe(401)
      expect(await call(`${origin}/${wrong}/`, 'overview'), wrong).toEqual({ status: 401 })
    }
    expect((await send(url)).status).toBe(200)
  })

  test.each([
    ['localhost:4000', 200],
    ['[::1]:4000', 200],
    ['console.TEST', 200],
    ['other.test', 403],
    ['localhost.other.test', 403],
    ['127.0.0.1.other.test:80', 403],
  ])('answers a request for the host %s with status %i', async (host, status) => {
    const { url } = await log()
    expect((await send(url, { headers: { host } })).status).toBe(status)
    expect((await call(url, 'cluster', {}, { host })).status).toBe(status)
  })

  test('accepts only same-origin POST calls that carry its header', async () => {
    const { url, topic } = await log()
    const { origin } = new URL(url)
    for (const headers of [
      { origin: 'http://other.test' },
      { origin: 'null' },
      { origin: 'http://127.0.0.1' },
      ...['cross-site', 'same-site', 'none'].map((site) => ({ origin, 'sec-fetch-site': site })),
    ])
      expect(await call(url, 'pauseGroup', GROUP, headers), JSON.stringify(headers)).toEqual({ status: 403 })
    const target = `${url}?call=pauseGroup`
    expect((await send(target, { method: 'POST', body: JSON.stringify(GROUP) })).status).toBe(403)
    expect((await send(target, { headers: CALL_HEADERS })).status).toBe(405)
    const preflight = await send(target, { method: 'OPTIONS', headers: { origin: 'http://other.test' } })
    expect([preflight.status, preflight.headers['access-control-allow-origin']]).toEqual([405, undefined])
    expect((await topic.describeGroup('g')).isPaused).not.toBe(true)
    for (const headers of [{ origin }, { origin: 'https://proxy.test', 'sec-fetch-site': 'same-origin' }])
      expect(await call(url, 'cluster', {}, headers)).toEqual({ status: 200, result: null })
  })

  test.each([
    ['console.test', 'http://console.test:8080', 200],
    ['Console.test:80', 'http://console.test', 200],
    ['console.test:8080', 'http://console.test:8081', 403],
    ['console.test:8080', 'http://console.test', 403],
    ['console.test', 'http://other.test:8080', 403],
    ['console.test', 'http://sub.console.test', 403],
    ['other.test', 'http://other.test:8080', 403],
  ])('behind a proxy, answers a call with the host %s from %s with status %i', async (host, origin, status) => {
    expect((await call((await log()).url, 'cluster', {}, { host, origin })).status).toBe(status)
  })

  test('refuses large bodies, invalid input, and unknown operations and files', async () => {
    const { url } = await log()
    const tooLarge = await call(url, 'topic', { topic: 'x'.repeat(2 ** 20) })
    expect([tooLarge.status, tooLarge.error.message]).toEqual([
      400,
      expect.stringContaining('larger than 1048576 bytes'),
    ])
    const broken = await send(`${url}?call=topic`, { method: 'POST', headers: CALL_HEADERS, body: '{' })
    expect([broken.status, broken.body]).toEqual([400, expect.stringContaining('is not JSON')])
    for (const input of [null, [], {}, { topic: 1 }, { topic: 't', other: 1 }])
      expect(await call(url, 'topic', input), JSON.stringify(input)).toEqual(refused(400, 'INVALID_ARGUMENT'))
    for (const name of ['nothing', 'constructor', '__proto__'])
      expect(await call(url, name), name).toEqual(refused(404, 'UNKNOWN_MESSAGE'))
    for (const name of ['../index.js', 'constructor']) expect((await send(`${url}?file=${name}`)).status).toBe(404)
    const unknown = await call(url, 'topic', { topic: 'nothing' })
    expect(unknown).toEqual(refused(404, 'UNKNOWN_TOPIC'))
    expect(unknown.error).not.toHaveProperty('stack')
  })

  test('sends its security headers with every response', async () => {
    const { url } = await log()
    for (const { headers } of [
      await send(url),
      await send(`${url}?file=page.js`),
      await send(new URL(url).origin),
      await send(`${url}?call=cluster`, { method: 'POST', headers: CALL_HEADERS, body: '{}' }),
    ]) {
      expect(headers).toMatchObject({
        'content-security-policy': expect.stringMatching(
          /^default-src 'none'; script-src 'self';.*frame-ancestors 'none'/,
        ),
        'cache-control': expect.stringContaining('no-store'),
        'referrer-policy': 'same-origin',
        'x-content-type-options': 'nosniff',
      })
      expect(headers['content-security-policy']).not.toMatch(/unsafe|\*/)
    }
  })

  test("allows topic changes only with the token that is stored in the log's directory, in a file that only its owner can read", async () => {
    const { walrus, url } = await log()
    for (const name of FOR_COMMANDS) expect(await call(url, name), name).toEqual(refused(403, 'FORBIDDEN'))
    expect(statSync(noteFile(walrus)).mode & 0o777).toBe(0o600)
    const created = await call(commandUrlOf(walrus), 'createTopic', { topic: 'new', settings: {} })
    expect(created.result.created).toBe(true)
  })

  test('with readOnly refuses actions but not queries, and lets an earlier writable console keep serving the walrus commands', async () => {
    const { walrus } = await log()
    const commandUrl = commandUrlOf(walrus)
    await using server = await listenConsole(walrus, { readOnly: true })
    const names: string[] = []
    for (const name of Object.keys(OPERATIONS))
      if ((await call(server.url, name)).error?.code === 'READ_ONLY') names.push(name)
    expect(names.sort()).toEqual([...ACTIONS, ...FOR_COMMANDS].sort())
    expect(commandUrlOf(walrus)).toBe(commandUrl)
  })

  test('lets an earlier console serve the walrus commands again after a later one closes', async () => {
    const { walrus } = await log()
    const commandUrl = commandUrlOf(walrus)
    const servers = await Promise.all([listenConsole(walrus), listenConsole(walrus)])
    await Promise.all(servers.map((server) => server.close()))
    expect(commandUrlOf(walrus)).toBe(commandUrl)
  })

  test('reports an invalid option, and a port that is in use', async () => {
    const { walrus, port } = await log()
    for (const options of [{ port }, { port: -1 }, { readOnly: 'yes' }, { readonly: true }, { decode: 'avro' }])
      await expect(listenConsole(walrus, options as never)).rejects.toMatchObject({
        code: 'INVALID_ARGUMENT',
        message: expect.stringContaining(Object.keys(options)[0]),
      })
  })

  test('has a port of its own in a worker of node:cluster', async () => {
    const cwd = temporaryDirectory()
    const program = `import cluster from 'node:cluster'
      if (cluster.isPrimary) cluster.fork()
      else {
        const { listenConsole, Walrus } = await import(${JSON.stringify(new URL('../../../dist/index.js', import.meta.url))})
        const walrus = await Walrus.open('data', { writers: 'inline' })
        await listenConsole(walrus)
        // The primary holds the socket of a shared port.
        console.log(String(process.getActiveResourcesInfo().filter((name) => name === 'TCPServerWrap').length))
        await walrus.close()
        process.exit()
      }`
    writeFileSync(path.join(cwd, 'main.mjs'), program)
    const running = promisify(execFile)(process.execPath, ['main.mjs'], { cwd })
    onTestFinished(() => void running.child.kill('SIGKILL'))
    expect((await running).stdout).toBe('1\n')
  })

  test('is loaded only when it is called, and closes with its log, so that the process exits', async () => {
    const cwd = temporaryDirectory()
    const hooks = `import { appendFileSync } from 'node:fs'
      export const load = (url, context, next) => (appendFileSync('loaded', url + '\\n'), next(url, context))`
    const program = `import { readFileSync } from 'node:fs'
      import { register } from 'node:module'
      register('./hooks.mjs', import.meta.url)
      const sources = () => readFileSync('loaded', 'utf8').match(/^file:.*\\/dist\\/lib\\/.*/gm).map((url) => readFileSync(new URL(url)))
      const loaded = () => sources().join().match(/function (serveConsole|operationOf|matcherOf)\\b/g)
      const { listenConsole, Walrus } = await import(${JSON.stringify(new URL('../../../dist/index.js', import.meta.url))})
      const walrus = await Walrus.open('data', { writers: 'inline' })
      const before = loaded()
      const { url } = await listenConsole(walrus)
      await (await fetch(url)).text()
      await walrus.close()
      console.log(JSON.stringify({ before, after: loaded() }))`
    writeFileSync(path.join(cwd, 'hooks.mjs'), hooks)
    writeFileSync(path.join(cwd, 'main.mjs'), program)
    const running = promisify(execFile)(process.execPath, ['main.mjs'], { cwd })
    onTestFinished(() => void running.child.kill('SIGKILL'))
    const { before, after } = JSON.parse((await running).stdout)
    expect(before).toBeNull()
    expect(after).toContain('function serveConsole')
    expect(existsSync(path.join(cwd, 'data/default/.console'))).toBe(false)
  })
})

test('the page, including its script and style sheet, is at most 200 KB gzipped', async () => {
  const { url } = await log()
  const page = await send(url)
  const links = [...page.body.matchAll(/(?:href|src)="(?!data:)([^"]*)"/g)].map(([, link]) => link)
  expect(links).toEqual(['?file=page.css', '?file=page.js'])
  const answers = [page, ...(await Promise.all(links.map((link) => send(url + link))))]
  expect(answers.map(({ status }) => status)).toEqual([200, 200, 200])
  expect(answers.reduce((sum, { body }) => sum + gzipSync(body).length, 0)).toBeLessThanOrEqual(200_000)
})

describe('consoleHandler', () => {
  async function serve(listener: RequestListener): Promise<string> {
    const server = createServer(listener)
    await once(server.listen(0, '127.0.0.1'), 'listening')
    onTestFinished(() => server.close().closeAllConnections())
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  }

  /** Returns the cookie parsed as JSON, so that each test request can choose what `authorize` returns. */
  const authorize = async ({ headers }: Pick<IncomingMessage, 'headers'>) => JSON.parse(headers.cookie ?? 'false')

  async function expectConsoleAt(url: string): Promise<void> {
    const [admin, viewer] = [{ cookie: 'true' }, { cookie: '"readOnly"' }]
    for (const query of ['', '?file=page.js']) {
      expect((await send(url + query)).status).toBe(403)
      expect((await send(url + query, { headers: admin })).status).toBe(200)
    }
    expect(await call(url, 'topic', { topic: 't' })).toEqual({ status: 403 })
    expect((await call(url, 'topic', { topic: 't' }, viewer)).result.stats.records).toBe(1)
    expect(await call(url, 'resumeGroup', GROUP, viewer)).toEqual(refused(403, 'READ_ONLY'))
    expect(await call(url, 'resumeGroup', GROUP, admin)).toMatchObject({ status: 200, result: GROUP })
    expect(await call(url, 'resumeGroup', GROUP, { ...admin, origin: 'http://other.test' })).toEqual({ status: 403 })
    expect(await call(url, 'deleteTopic', { topic: 't' }, admin)).toEqual(refused(403, 'FORBIDDEN'))
  }

  test('refuses to start without authorize, or with an invalid option', async () => {
    const { walrus } = await log()
    for (const [options, field] of [
      [undefined, 'authorize'],
      [{}, 'authorize'],
      [{ authorize: true }, 'authorize'],
      [{ authorize, readOnly: 'no' }, 'readOnly'],
      [{ authorize, readonly: true }, 'readonly'],
      [{ authorize, allowedHosts: 'a' }, 'allowedHosts'],
      [{ authorize, decode: 'avro' }, 'decode'],
    ])
      expect(() => consoleHandler(walrus, options as never)).toThrow(
        expect.objectContaining({ code: 'INVALID_ARGUMENT', field }),
      )
  })

  test("admits a request only if authorize returns true or 'readOnly', and refuses it if authorize throws", async () => {
    const url = await serve(consoleHandler((await log()).walrus, { authorize }))
    for (const cookie of ['1', '"true"', '{}', 'null', '"readonly"'])
      expect((await send(url, { headers: { cookie } })).status, cookie).toBe(403)
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    onTestFinished(() => warn.mockRestore())
    expect(await send(url, { headers: { cookie: 'not JSON' } })).toMatchObject({
      status: 403,
      body: 'Not authorized.\n',
    })
    expect(warn.mock.calls).toEqual([[expect.stringContaining('SyntaxError'), { code: 'WALRUS_CONSOLE' }]])
  })

  test('leaves a response sent by authorize unchanged', async () => {
    const handler = consoleHandler((await log()).walrus, {
      authorize: (_request, response) => void response.writeHead(302, { location: '/login' }).end(),
    })
    expect(await send(await serve(handler))).toMatchObject({ status: 302, headers: { location: '/login' }, body: '' })
  })

  test('waits for a response that authorize begins after it has returned', async () => {
    const { walrus } = await log()
    const later = (act: () => void): void => void readFile(noteFile(walrus), act)
    const app = express()
    const mount = (where: string, authorize: (request: express.Request, response: express.Response) => undefined) =>
      app.use(where, consoleHandler(walrus, { authorize }))
    mount('/saved', (_request, response) => void later(() => response.redirect('/login')))
    mount('/rendered', ({ res }) => void later(res!.status(401).send.bind(res, 'Please log in')))
    const origin = await serve(app)
    expect(await send(`${origin}/saved`)).toMatchObject({ status: 302, headers: { location: '/login' } })
    expect(await send(`${origin}/rendered`)).toMatchObject({ status: 401, body: 'Please log in' })
  })

  test('refuses if authorize never responds, and discards a response that comes after that', async () => {
    let late: express.Response
    const handler = consoleHandler<express.Request, express.Response>((await log()).walrus, {
      authorize: (_request, response) => {
        late = response
        return false
      },
    })
    expect(await send(await serve(express().use(handler)))).toMatchObject({ status: 403, body: 'Not authorized.\n' })
    expect(() => late.cookie('a', 'b').redirect('/login')).not.toThrow()
    expect(() => late.writeHead(200).write('late')).not.toThrow()
  })

  test("leaves a response alone that the application sends during a call, as a timeout's does", async () => {
    const handler = consoleHandler((await log()).walrus, { authorize })
    let handled: Promise<void> | undefined
    const url = await serve((request, response) => {
      request.once('end', () => response.writeHead(503).end('Timed out'))
      handled = handler(request, response)
    })
    const options = { method: 'POST', headers: { ...CALL_HEADERS, cookie: 'true' }, body: '{"key":"a"}' }
    expect(await send(`${url}?call=find`, options)).toMatchObject({ status: 503, body: 'Timed out' })
    await expect(handled).resolves.toBeUndefined()
  })

  test('ends only its own request if writing the response throws', async () => {
    const handler = consoleHandler((await log()).walrus, { authorize })
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    onTestFinished(() => warn.mockRestore())
    const url = await serve((request, response) => {
      response.writeHead = () => {
        throw new Error('a hook failed')
      }
      void handler(request, response)
    })
    await expect(send(url)).rejects.toMatchObject({ code: 'ECONNRESET' })
    expect(warn.mock.calls).toEqual([[expect.stringContaining('a hook failed'), { code: 'WALRUS_CONSOLE' }]])
  })

  test('does nothing for a client that has left while authorize ran', async () => {
    const { walrus, topic } = await log()
    const events = new EventEmitter()
    const handler = consoleHandler(walrus, {
      async authorize(_request, response) {
        sent.destroy()
        await once(response, 'close')
        return true
      },
    })
    const parse = express.json()
    const url = await serve((request, response) =>
      parse(request, response, () => handler(request, response).then(() => events.emit('handled'))),
    )
    const sent = request(`${url}?call=pauseGroup`, { method: 'POST', headers: CALL_HEADERS }).on('error', () => {})
    sent.end(JSON.stringify(GROUP))
    await once(events, 'handled')
    expect((await topic.describeGroup('g')).isPaused).not.toBe(true)
  })

  test('keeps nothing of a call that has ended', async () => {
    const handler = consoleHandler((await log()).walrus, { authorize: () => true })
    const responses: WeakRef<object>[] = []
    const url = await serve((request, response) => {
      responses.push(new WeakRef(response))
      void handler(request, response)
    })
    const calls = Object.entries({
      ...{ overview: { changed: 't' }, group: GROUP, scheduled: {}, records: { topic: 't' }, topic: { topic: 'none' } },
      ...{ record: { topic: 't', partition: 0, offset: 0 }, search: { topic: 't', grep: 'b' }, find: { key: 'b' } },
    })
    const rounds = async (count: number): Promise<void> => {
      for (let round = 0; round < count; round++)
        for (const [name, input] of calls)
          expect((await call(url, name, input)).status, name).toBe(name === 'topic' ? 404 : 200)
    }
    const resources = (): number => readdirSync('/dev/fd').length + process.getActiveResourcesInfo().length
    await rounds(2)
    const before = resources()
    await rounds(12)
    const kept = (): number => {
      collectGarbage()
      return responses.filter((response) => response.deref() !== undefined).length
    }
    // A leak in any operation would add at least one for each round.
    await expect.poll(kept, { interval: 500 }).toBeLessThan(12)
    await expect.poll(resources).toBeLessThan(before + 12)
  })

  test('checks the host and the origin over HTTP/2', async () => {
    const handler = consoleHandler((await log()).walrus, { authorize: () => true, allowedHosts: ['admin.test'] })
    const server = http2.createServer(handler)
    await once(server.listen(0, '127.0.0.1'), 'listening')
    const session = http2.connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)
    onTestFinished(() => {
      session.destroy()
      server.close()
    })
    for (const [authority, origin, status] of [
      ['admin.test:8443', 'https://admin.test:8443', 200],
      ['admin.test:8443', 'https://other.test:8443', 403],
      ['other.test:8443', 'https://other.test:8443', 403],
    ] as const) {
      const headers = { ...CALL_HEADERS, ':method': 'POST', ':path': '/?call=cluster', ':authority': authority, origin }
      const [answer] = await once(session.request(headers).end('{}').resume(), 'response')
      expect(answer[':status'], `${authority} from ${origin}`).toBe(status)
    }
  })

  test('applies readOnly and allowedHosts regardless of what authorize returns', async () => {
    const options = { authorize: () => true, readOnly: true, allowedHosts: ['admin.test'] }
    const url = `${await serve(consoleHandler((await log()).walrus, options))}/`
    expect(await call(url, 'resumeGroup', GROUP, { host: 'admin.test' })).toEqual(refused(403, 'READ_ONLY'))
    expect(await call(url, 'cluster', {}, { host: 'other.test' })).toEqual({ status: 403 })
  })

  test('works under any path of a node:http server', async () => {
    const origin = await serve(consoleHandler((await log()).walrus, { authorize }))
    for (const where of ['/', '/a/b', '/a%20b/c/']) await expectConsoleAt(origin + where)
  })

  test.each([
    ['no body parser', []],
    ['express.json()', [express.json()]],
    ['express.raw()', [express.raw({ type: '*/*' })]],
    ['express.text()', [express.text({ type: '*/*' })]],
    ['express.urlencoded()', [express.urlencoded()]],
  ])('works in Express with %s', async (_name, parsers) => {
    const app = express()
    for (const parser of parsers) app.use(parser)
    app.use('/admin/walrus', consoleHandler((await log()).walrus, { authorize }))
    const origin = await serve(app)
    for (const where of ['/admin/walrus', '/admin/walrus/']) await expectConsoleAt(origin + where)
  })

  test('works in Fastify, even after authorize sends a redirect', async () => {
    const { walrus } = await log()
    const fastify = Fastify()
    onTestFinished(() => fastify.close())
    // With this hook, the reply is sent a few event loop turns after `redirect` returns.
    fastify.addHook('onSend', () => new Promise((resolve) => setImmediate(resolve, undefined)))
    fastify.all('/admin/walrus', consoleHandler(walrus, { authorize }))
    fastify.all(
      '/guarded',
      consoleHandler<FastifyRequest, FastifyReply>(walrus, {
        async authorize(_request, reply) {
          await reply.redirect('/login')
          return false
        },
      }),
    )
    fastify.all(
      '/unawaited',
      consoleHandler<FastifyRequest, FastifyReply>(walrus, {
        authorize: (_request, reply) => void reply.redirect('/login'),
      }),
    )
    const origin = await fastify.listen({ port: 0, host: '127.0.0.1' })
    await expectConsoleAt(`${origin}/admin/walrus`)
    for (const where of ['/guarded', '/unawaited'])
      expect(await send(origin + where), where).toMatchObject({ status: 302, headers: { location: '/login' } })
  })

  test("keeps the headers that Fastify's hooks set", async () => {
    const fastify = Fastify()
    onTestFinished(() => fastify.close())
    fastify.addHook('onRequest', async (_request, reply) => void reply.header('x-request-id', '7'))
    fastify.addHook('onSend', async (_request, reply) => void reply.header('set-cookie', 'session=renewed'))
    fastify.all('/', consoleHandler((await log()).walrus, { authorize }))
    const url = await fastify.listen({ port: 0, host: '127.0.0.1' })
    const headers = { 'x-request-id': '7', 'set-cookie': ['session=renewed'], 'x-frame-options': 'DENY' }
    expect(await send(url, { headers: { cookie: 'true' } })).toMatchObject({ status: 200, headers })
    const options = { method: 'POST', headers: { ...CALL_HEADERS, cookie: 'true' }, body: '{"key":"a"}' }
    const found = await send(`${url}?call=find`, options)
    expect(found).toMatchObject({ headers, body: expect.stringMatching(/^\{"progress".*\n\{"result".*\n$/s) })
    expect(await send(url)).toMatchObject({ status: 403, headers: { 'x-request-id': '7' } })
  })

  test("works as Koa's middleware, behind its body parser", async () => {
    const { walrus } = await log()
    /** The part of Koa's context that the console uses. */
    const contextOf = async (req: IncomingMessage, res: ServerResponse) => ({
      ...{ req, res, headers: req.headers, response: {}, status: 404, body: undefined as string | undefined },
      request: { body: req.headers['content-type'] === 'application/json' ? await json(req) : {} },
      set: (headers: Record<string, string>) => res.setHeaders(new Headers(headers)),
    })
    type Context = Awaited<ReturnType<typeof contextOf>>
    const koa = (middleware: (context: Context, next: () => void) => Promise<void>) =>
      serve(async (req, res) => {
        const context = await contextOf(req, res)
        await middleware(context, () => {})
        if (!res.headersSent) res.writeHead(context.status).end(context.body)
      })
    await expectConsoleAt(`${await koa(consoleHandler<Context>(walrus, { authorize }))}/`)
    const logIn = (context: Context): undefined => void Object.assign(context, { status: 401, body: 'Please log in' })
    const guarded = await koa(consoleHandler(walrus, { authorize: logIn }))
    expect(await send(guarded)).toMatchObject({ status: 401, body: 'Please log in' })

    // Node's own objects do not lead to the parsed body. The page's calls are plain text, which the parser leaves alone.
    const handler = consoleHandler(walrus, { authorize: () => true })
    const bare = await koa(({ req, res }) => handler(req, res))
    expect(await call(bare, 'cluster', {}, { 'content-type': 'text/plain' })).toEqual({ status: 200, result: null })
    expect((await call(bare, 'cluster')).error.message).toContain('a body parser has read the request')
  })
})

describe('a position that is typed into the page', () => {
  test("resets partitions in the command's syntax", async () => {
    const { walrus, url } = await log()
    const topic = await walrus.topic('halves', { codec: 'json', partitions: 2 })
    for (const partition of [0, 1]) await topic.producer({ partition }).appendBatch([1, 2, 3])
    await topic.consumer('g', { follow: false }).each(() => {})
    const plan = (to: string) => call(url, 'planReset', { topic: 'halves', group: 'g', to })
    expect((await plan('1=2')).result.partitions).toMatchObject([{ partition: 1, to: 2 }])
    expect((await plan('0=1, 1=0')).result.partitions).toMatchObject([{ to: 1 }, { to: 0 }])
    for (const to of ['1=2,1=1', '1=', '=1', '1=2,', '1=-2', '2=0'])
      expect(await plan(to), to).toEqual(refused(400, 'INVALID_ARGUMENT'))
  })

  test('bounds a search, and is refused if it is a time in milliseconds', async () => {
    const { url } = await log()
    const search = (bounds: object) => call(url, 'search', { topic: 't', ...bounds })
    for (const [bounds, matches] of [
      [{ from: 'start', to: 'end' }, 1],
      [{ from: 0, to: 1000 }, 1],
      [{ from: 'end' }, 0],
      [{ from: 1 }, 0],
    ] as const)
      expect((await search(bounds)).result, JSON.stringify(bounds)).toMatchObject({ end: 'complete', matches })
    for (const bounds of [{ from: 2 }, { from: Date.UTC(2026, 0) }, { to: Date.UTC(2026, 0) }])
      expect((await search(bounds)).error.message, JSON.stringify(bounds)).toMatch(/end at offset 1;.*a time such as/)
  })
})
