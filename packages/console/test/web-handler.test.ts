// The console behind a web `Request`.

import { expect, onTestFinished, test, vi } from 'vitest'
import { consoleFetchHandler, type Walrus } from 'walrus-log'
import { CALL_HEADERS } from './support/http.js'
import { openLog, valuesIn } from './support/logs.js'
import { shared } from './support/shared.js'

const URL = 'http://admin.test/walrus'
const RECORD = { topic: 't', id: 'a', value: { format: 'text', text: 'a' } }

const log = shared(async (atEnd) => {
  const { walrus } = await openLog(atEnd)
  return { walrus, topic: await walrus.topic('t', { codec: 'utf8' }) }
})

const post = (name: string, input: object, headers = {}, init: RequestInit = {}): Request =>
  new Request(`${URL}?call=${name}`, {
    ...{ method: 'POST', headers: { ...CALL_HEADERS, ...headers }, body: JSON.stringify(input) },
    ...init,
  })

test('refuses to start without authorize, and to take anything but a Request', async () => {
  const { walrus } = await log()
  expect(() => consoleFetchHandler(walrus, {} as never)).toThrow(expect.objectContaining({ field: 'authorize' }))
  const handler = consoleFetchHandler(walrus, { authorize: () => true })
  await expect(handler({ req: {} } as never)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', field: 'request' })
})

test("admits a request only for true and 'readOnly', and sends a Response of authorize", async () => {
  const handler = consoleFetchHandler<() => unknown>((await log()).walrus, {
    authorize: (_request, verdict) => verdict() as boolean,
  })
  for (const verdict of [false, undefined, null, 1, 'true', { status: 200 }, new Request(URL)])
    expect((await handler(new Request(URL), () => verdict)).status).toBe(403)
  const redirect = Response.redirect('http://admin.test/login', 302)
  expect(await handler(new Request(URL), () => redirect)).toBe(redirect)
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warn.mockRestore())
  const failed = await handler(new Request(URL), () => Promise.reject(new Error('secret')))
  expect([failed.status, await failed.text(), warn.mock.calls.length]).toEqual([403, 'Not authorized.\n', 1])
  for (const query of ['', '?file=page.js']) {
    const { status, headers } = await handler(new Request(URL + query), () => 'readOnly')
    expect([status, headers.get('x-frame-options')]).toEqual([200, 'DENY'])
  }
  expect(await (await handler(post('send', RECORD), () => 'readOnly')).text()).toContain('READ_ONLY')
})

test('refuses other hosts and origins, and a request that has aborted, before it changes anything', async () => {
  const { walrus, topic } = await log()
  const handler = consoleFetchHandler(walrus, { authorize: () => true, allowedHosts: ['admin.test'] })
  for (const [request, status] of [
    [post('send', RECORD, { host: 'other.test' }), 403],
    [new Request('http://other.test/'), 403],
    [post('send', RECORD, { origin: 'http://other.test' }), 403],
    [post('send', RECORD, { 'sec-fetch-site': 'cross-site' }), 403],
    [post('send', RECORD, {}, { headers: {} }), 403],
    [post('send', RECORD, {}, { method: 'PUT' }), 405],
    [post('send', RECORD, {}, { signal: AbortSignal.abort() }), 499],
    [post('deleteTopic', { topic: 't' }), 403],
  ] as const)
    expect((await handler(request)).status).toBe(status)
  expect(await valuesIn(topic)).toEqual([])
  expect((await handler(post('send', RECORD, { origin: 'http://admin.test' }))).status).toBe(200)
  expect(await valuesIn(topic)).toEqual(['a'])
})

test('stops reading an endless body, and refuses one that is missing or already read', async () => {
  const handler = consoleFetchHandler((await log()).walrus, { authorize: () => true })
  let chunks = 0
  const body = new ReadableStream({ pull: (controller) => controller.enqueue(new Uint8Array(65_536).fill(chunks++)) })
  const read = post('ping', {})
  await read.text()
  for (const [request, reason] of [
    [post('ping', {}, {}, { body, duplex: 'half' }), 'larger than 1048576 bytes'],
    [post('ping', {}, {}, { body: null }), 'not JSON'],
    [read, 'a middleware has read'],
  ] as const) {
    const response = await handler(request)
    expect([response.status, await response.text()]).toEqual([400, expect.stringContaining(reason)])
  }
  expect(chunks).toBeLessThan(20)
})

type Reader = ReadableStreamDefaultReader<Uint8Array>

test.each<[string, (parts: { walrus: Walrus; reader: Reader; request: AbortController }) => unknown]>([
  ['its request aborts', ({ request }) => request.abort()],
  ['its response is cancelled', ({ reader }) => reader.cancel()],
  ['the log closes', ({ walrus }) => walrus.close()],
])('a search streams its progress, and ends when %s', async (_name, end) => {
  const { walrus } = await openLog()
  const topic = await walrus.topic('b', { codec: 'bytes' })
  for (let batch = 0; batch < 10; batch++) await topic.appendBatch(Array.from({ length: 100 }, () => Buffer.of(1)))
  let release = (): void => {}
  const held = new Promise<void>((resolve) => (release = resolve))
  let calls = 0
  const handler = consoleFetchHandler(walrus, { authorize: () => true, decode: () => (++calls > 100 ? held : 1) })
  const request = new AbortController()
  const response = await handler(post('search', { topic: 'b', grep: 'x' }, {}, { signal: request.signal }))
  const reader = response.body!.getReader()
  expect(JSON.parse(Buffer.from((await reader.read()).value!).toString()).progress.searched).toBe(100)
  await end({ walrus, reader, request })
  release()
  let rest = ''
  for (let read = await reader.read(); !read.done; read = await reader.read()) rest += Buffer.from(read.value)
  // A search that went on would decode its next step within these turns of the event loop.
  for (let turn = 0; turn < 20; turn++) await new Promise(setImmediate)
  expect(calls).toBeLessThanOrEqual(200)
  expect(rest).not.toContain('"complete"')
})
