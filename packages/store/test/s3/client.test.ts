// Tests the client against a scripted server, with Amazon's errors and the responses of broken servers and proxies.

import { createHash } from 'node:crypto'
import { inspect } from 'node:util'
import { decodeError, encodeError } from '@walrus-log/core'
import { expect, onTestFinished, test } from 'vitest'
import { requestCounts } from '#store/request-counts.js'
import { openStore } from '#store/s3/s3-store.js'
import { storeSettings } from '#store/settings.js'
import { faultOf } from '#store/store-faults.js'
import { reservePort } from '../../../cluster/test/support/ports.js'
import { KEYS, type Reply, refusal, reply, scriptedServer } from './scripted-server.js'

const ANY = { bytesMax: 100 }
const RANGE = { ...ANY, range: { position: 2, length: 3 } }
const PART = { 'Content-Range': 'bytes 2-4/10' }
const NEVER_MS = 3_600_000

function storeAt(endpoint: string, timeoutMs = NEVER_MS) {
  const settings = storeSettings({ url: 's3://bucket/shop', endpoint, credentials: KEYS }, {})
  const store = openStore(settings, { timeoutMs })
  onTestFinished(() => store.close())
  return { store, counts: () => requestCounts(settings.requests) }
}

async function answering(...replies: Reply[]) {
  const server = await scriptedServer(...replies)
  return { ...server, ...storeAt(server.endpoint) }
}

const failureOf = (call: Promise<unknown>): Promise<Error> =>
  call.then(
    () => expect.unreachable(),
    (error) => error,
  )
const listing = (inner: string): Reply => reply(200, `<ListBucketResult xmlns="x">${inner}</ListBucketResult>`)
const entry = (key: string, size = '1'): string => `<Contents><Key>${key}</Key><Size>${size}</Size></Contents>`
const chunked =
  (status: number, body: string, headers = {}): Reply =>
  (response) =>
    void response.writeHead(status, headers).end(body)

test('a PUT has a signed Content-MD5 and no other checksum, and connections are reused', async () => {
  const { store, seen } = await answering(reply(200))
  await store.put('a b/c+d', [Buffer.from('one'), Buffer.from('two')], { ifAbsent: true })
  await store.put('e', [])
  const [{ url, headers, body, socket }, second] = seen
  expect([url, body]).toEqual(['/bucket/shop/a%20b/c%2Bd', 'onetwo'])
  expect(headers).toMatchObject({
    'content-md5': createHash('md5').update('onetwo').digest('base64'),
    'if-none-match': '*',
    'x-amz-content-sha256': 'UNSIGNED-PAYLOAD',
    'x-amz-security-token': KEYS.sessionToken,
    authorization: expect.stringMatching(/SignedHeaders=[^,]*content-md5[^,]*if-none-match/),
  })
  expect(Object.keys(headers).filter((name) => name.includes('checksum'))).toEqual([])
  expect(second.headers['if-none-match']).toBeUndefined()
  expect(second.socket).toBe(socket)
})

test.each<[string, Reply]>([
  ['409', refusal(409, 'ConditionalRequestConflict')],
  ['429', reply(429)],
  ['500', refusal(500, 'InternalError')],
  ['502 from a proxy', reply(502)],
  ['503', refusal(503, 'SlowDown')],
  ['an error with status 200', refusal(200, 'InternalError')],
  ['throttling with status 400', refusal(400, 'ThrottlingException')],
  ['a body corrupted in transit', refusal(400, 'BadDigest')],
  ['a reset', (response) => response.destroy()],
])('a request is retried after %s, and each attempt is counted', async (_name, fault) => {
  const { store, seen, counts } = await answering(fault, fault, reply(200))
  expect(await store.put('a', [Buffer.from('bytes')], { ifAbsent: true })).toBe('stored')
  expect(seen.map(({ body }) => body)).toEqual(['bytes', 'bytes', 'bytes'])
  expect(counts()).toEqual({ put: 3, get: 0, list: 0, delete: 0 })
})

test('an error or a web page with status 200 is not treated as success', async () => {
  const error = refusal(200, 'SlowDown')
  const { store, counts } = await answering(error, listing(''), error, reply(204), reply(200, '<html>Sign in</html>'))
  expect(await store.list('')).toEqual({ objects: [], next: undefined })
  await store.delete('a')
  expect(counts()).toMatchObject({ list: 2, delete: 2 })
  await expect(store.put('a', [])).rejects.toMatchObject({ fault: 'unsupported' })
})

test('a request to an unresponsive server is retried, and then fails', async () => {
  const { store, counts } = storeAt((await scriptedServer(() => {})).endpoint, 90)
  const error = await failureOf(store.get('a', ANY))
  expect([faultOf(error), error.message]).toEqual([
    'transient',
    expect.stringContaining('the server was silent for 60 ms'),
  ])
  expect(counts().get).toBeGreaterThan(1)
})

test('a server that is down is reported with its address', async () => {
  const endpoint = `http://127.0.0.1:${await reservePort()}`
  const error = await failureOf(storeAt(endpoint, 600).store.delete('a'))
  expect([faultOf(error), error.message]).toEqual([
    'transient',
    expect.stringContaining(`DELETE s3://bucket/shop/a at ${endpoint}`),
  ])
})

test('a response that makes progress may take longer than the timeout', async () => {
  const { endpoint } = await scriptedServer((response) => {
    let left = 80
    const drip = setInterval(() => (left-- > 0 ? response.write('x') : response.end()), 20)
    response.on('close', () => clearInterval(drip))
  })
  const { store, counts } = storeAt(endpoint, 1500)
  expect(await store.get('a', ANY)).toHaveLength(80)
  expect(counts().get).toBe(1)
})

test('an abort rejects a pending call, and closes its connection', async () => {
  const { store, seen } = await answering(() => {})
  const controller = new AbortController()
  const call = store.get('a', { ...ANY, signal: controller.signal })
  await expect.poll(() => seen.length).toBe(1)
  controller.abort('enough')
  await expect(call).rejects.toBe('enough')
  await expect.poll(() => seen[0].socket.destroyed).toBe(true)
})

test.each<[string, string, Reply]>([
  ['bucket', 'create the bucket', refusal(404, 'NoSuchBucket')],
  ['unsupported', 'an S3 API', reply(404, '<html>Not Found</html>')],
  ['unsupported', 'an S3 API', refusal(501, 'NotImplemented')],
  ['unsupported', 'lifecycle rule', refusal(403, 'InvalidObjectState')],
  ['credentials', 'AWS_ACCESS_KEY_ID', refusal(403, 'InvalidAccessKeyId')],
  ['credentials', 'AWS_SECRET_ACCESS_KEY', refusal(403, 'SignatureDoesNotMatch')],
  ['credentials', 'AWS_SESSION_TOKEN', refusal(400, 'ExpiredToken')],
  ['permission', 's3:GetObject on the prefix and s3:ListBucket', refusal(403, 'AccessDenied')],
  ['region', 'AWS_REGION to eu-west-1', refusal(301, 'PermanentRedirect', { 'x-amz-bucket-region': 'eu-west-1' })],
  [
    'region',
    'AWS_REGION to eu-north-1',
    reply(400, '<Code>AuthorizationHeaderMalformed</Code><Region>eu-north-1</Region>'),
  ],
  ['clock', 'NTP', refusal(403, 'RequestTimeTooSkewed')],
  ['clock', 'NTP', refusal(403, 'AccessDenied', { Date: new Date(0).toUTCString() })],
])('a permanent error is not mistaken for a missing key, and is not retried: %s, %s', async (fault, remedy, answer) => {
  const { store, seen } = await answering(answer)
  const error = decodeError(encodeError(await failureOf(store.get('a', ANY))))
  expect([faultOf(error), error.message, seen.length]).toEqual([fault, expect.stringContaining(remedy), 1])
  await expect(store.delete('a')).rejects.toMatchObject({ fault })
})

test("the server's text is quoted on one short line, without credentials", async () => {
  const message = `\x1b[2J&#10;${Object.values(KEYS).join(' ')} &lt;b&gt; ${'x'.repeat(5000)}`
  const { store } = await answering(refusal(403, 'AccessDenied', {}, message))
  const error = await failureOf(store.list(''))
  expect(error.message).toMatch(/^\P{C}{100,600}$/u)
  expect(error.message).toContain('[2J … … … <b>')
  expect(inspect([error, store], { depth: null, showHidden: true })).not.toContain('made-up')
})

test('an endless error body is truncated', async () => {
  const { store } = await answering((response) => {
    const more = (): unknown => response.write('x'.repeat(100_000))
    response.writeHead(403).on('drain', more)
    more()
  })
  await expect(store.list('')).rejects.toMatchObject({ fault: 'permission' })
})

test.each<[string, Reply]>([
  ['ignores the range', reply(200, '0123456789')],
  ['sends a different range', reply(206, '123', { 'Content-Range': 'bytes 1-3/10' })],
  ['omits Content-Range', reply(206, '234')],
])('a range request fails if the server %s', async (_name, answer) => {
  await expect((await answering(answer)).store.get('a', RANGE)).rejects.toMatchObject({ fault: 'unsupported' })
})

test.each<[string, Reply]>([
  ['is short', chunked(206, '23', PART)],
  ['is long', chunked(206, '2345', PART)],
  [
    'is truncated',
    (response) => response.writeHead(206, { ...PART, 'Content-Length': 3 }).write('2', () => response.destroy()),
  ],
])('a range is fetched again if its body %s', async (_name, answer) => {
  const { store, seen } = await answering(answer, reply(206, '234', PART))
  expect(await store.get('a', RANGE)).toEqual(Buffer.from('234'))
  expect(seen.map(({ headers }) => headers.range)).toEqual(['bytes=2-4', 'bytes=2-4'])
})

test('the size limit also applies to an object of unknown length', async () => {
  const { store } = await answering(chunked(200, 'x'.repeat(101)))
  await expect(store.get('a', ANY)).rejects.toMatchObject({ fault: 'damaged' })
  expect(await store.get('a', { bytesMax: 101 })).toHaveLength(101)
})

test('a listing is unescaped, omits folder markers, and passes its continuation token back unchanged', async () => {
  const page = `<IsTruncated>true</IsTruncated><NextContinuationToken>a+/=&amp;</NextContinuationToken>`
  const { store, seen } = await answering(
    listing(page + entry('shop/d/', '0') + entry('shop/a+&#x41;&#66;&amp;lt;', '7')),
    listing(''),
  )
  const { objects, next } = await store.list('')
  expect(objects).toEqual([{ key: 'a+AB&lt;', bytes: 7 }])
  expect(await store.list('', { from: next })).toEqual({ objects: [], next: undefined })
  expect(seen[1].url).toBe('/bucket?continuation-token=a%2B%2F%3D%26&list-type=2&max-keys=1000&prefix=shop%2F')
})

test.each<[string, Reply]>([
  ['a web page', reply(200, '<html>Welcome</html>')],
  ['a key of another prefix', listing(entry('other/a'))],
  ['an invalid size', listing(entry('shop/a', '-1'))],
  ['a page without its token', listing('<IsTruncated>true</IsTruncated>')],
  ['a repeated page', listing('<IsTruncated>true</IsTruncated><NextContinuationToken>t</NextContinuationToken>')],
])('a listing response is rejected as invalid: %s', async (_name, answer) => {
  await expect((await answering(answer)).store.list('', { from: 't' })).rejects.toMatchObject({ fault: 'unsupported' })
})

test('https to a server without TLS fails with a clear message', async () => {
  const { endpoint } = await scriptedServer(reply(200))
  await expect(storeAt(endpoint.replace('http', 'https')).store.list('')).rejects.toThrow('does not speak TLS')
})

test('a truncated listing is requested again', async () => {
  const { store } = await answering(reply(200, `<ListBucketResult>${entry('shop/a')}`), listing(entry('shop/b')))
  expect((await store.list('')).objects).toEqual([{ key: 'b', bytes: 1 }])
})

test("a server's body size limit is explained in the error", async () => {
  const { store } = await answering(reply(413, '<html>Request Entity Too Large</html>'))
  expect((await failureOf(store.put('a', []))).message).toMatch(/413.*up to 16 MiB.*client_max_body_size/)
})

test('a PUT reports the bytes that it sends', async () => {
  const { store } = await answering(reply(200))
  let sent = 0
  await store.put('a', [Buffer.alloc(2 ** 20)], { onSent: (bytes) => (sent += bytes) })
  expect(sent).toBe(2 ** 20)
})

test('encryption headers are sent only with a PUT, and are signed', async () => {
  const { endpoint, seen } = await scriptedServer(reply(200))
  const option = { url: 's3://bucket/shop', endpoint, credentials: KEYS, encryption: 'aws:kms', kmsKeyId: 'alias/log' }
  const store = openStore(storeSettings(option, {}))
  onTestFinished(() => store.close())
  await store.put('a', [])
  await store.get('a', ANY)
  expect(seen[0].headers).toMatchObject({
    'x-amz-server-side-encryption': 'aws:kms',
    'x-amz-server-side-encryption-aws-kms-key-id': 'alias/log',
    authorization: expect.stringContaining('x-amz-server-side-encryption;x-amz-server-side-encryption-aws-kms-key-id'),
  })
  expect(Object.keys(seen[1].headers).join()).not.toContain('encryption')
})
