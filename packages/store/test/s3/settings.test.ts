// These tests never open a store, because settings without an endpoint point at Amazon.

import { once } from 'node:events'
import { inspect } from 'node:util'
import { Worker } from 'node:worker_threads'
import { expect, test } from 'vitest'
import { countRequest, requestCounts } from '#store/request-counts.js'
import { bucketUrl } from '#store/s3/address.js'
import { credentialsOf, storeSettings } from '#store/settings.js'

const url = 's3://bucket/shop'
const credentials = { accessKeyId: 'id-HIDDEN', secretAccessKey: 'secret-HIDDEN', sessionToken: 'token-HIDDEN' }
const env = {
  AWS_ACCESS_KEY_ID: 'id',
  AWS_SECRET_ACCESS_KEY: 'secret',
  AWS_SESSION_TOKEN: 'token',
  AWS_REGION: 'first',
  AWS_DEFAULT_REGION: 'second',
  AWS_ENDPOINT_URL_S3: 'http://127.0.0.1:1/',
  AWS_ENDPOINT_URL: 'http://127.0.0.1:2',
}

test('a bare URL is normalized and gets the default settings', () => {
  expect(storeSettings('S3://bucket/a/b c/', {})).toMatchObject({
    url: 's3://bucket/a/b c',
    bucket: 'bucket',
    prefix: 'a/b c/',
    endpoint: undefined,
    region: 'us-east-1',
    keys: undefined,
    everyMs: 1000,
    graceMs: 600_000,
    leaseMs: 30_000,
    timeoutMs: 30_000,
  })
  expect(storeSettings('s3://bucket/', {})).toMatchObject({ url: 's3://bucket', prefix: '' })
})

test('options override environment variables, and an empty variable counts as unset', () => {
  const fromEnv = storeSettings({ url, region: undefined }, env)
  expect(fromEnv).toMatchObject({ region: 'first', endpoint: 'http://127.0.0.1:1' })
  expect(credentialsOf(fromEnv)).toEqual({ accessKeyId: 'id', secretAccessKey: 'secret', sessionToken: 'token' })
  const emptied = storeSettings(url, { ...env, AWS_REGION: '', AWS_ENDPOINT_URL_S3: '' })
  expect(emptied).toMatchObject({ region: 'second', endpoint: 'http://127.0.0.1:2' })
  const keys = { accessKeyId: 'mine', secretAccessKey: 'also mine' }
  const given = storeSettings({ url, region: 'auto', endpoint: 'http://127.0.0.1:3/s3/', credentials: keys }, env)
  expect(given).toMatchObject({ region: 'auto', endpoint: 'http://127.0.0.1:3/s3' })
  expect(credentialsOf(given)).toEqual(keys)
})

test.each<[unknown, string, Record<string, string>?]>([
  [null, 'store must be'],
  [{}, 's3://bucket/prefix'],
  ['https://HIDDEN@host/bucket', 's3://bucket/prefix'],
  ['s3://id:HIDDEN@bucket/shop', 'without credentials'],
  ['s3://bucket/shop?secret=HIDDEN', 'prefix'],
  ['s3://bucket//shop', 'empty part'],
  ['s3://bucket/a/../b', "'..'"],
  ['s3://bucket/\ud800', 'prefix'],
  [`s3://bucket/${'é'.repeat(256)}`, '512 bytes'],
  [{ url, endPoint: 'HIDDEN' }, 'no option store.endPoint'],
  [{ url, 'secret/HIDDEN': 1 }, 'no option of that name'],
  [{ url, endpoint: 'https://id:HIDDEN@host' }, 'store.endpoint'],
  [url, 'AWS_ENDPOINT_URL must', { AWS_ENDPOINT_URL: 'host:9000' }],
  [{ url, region: 'HIDDEN.example/' }, 'store.region'],
  [{ url, leaseMs: 0.5 }, 'store.leaseMs'],
  [{ url, timeoutMs: 2 ** 31 }, 'store.timeoutMs'],
  [{ url, everyMs: 0 }, 'store.everyMs'],
  [{ url, graceMs: '10' }, 'store.graceMs'],
  [{ url, credentials: 'HIDDEN' }, 'leave it out to use a role'],
  [{ url, credentials: { accessKeyId: 'HIDDEN' } }, 'secretAccessKey is missing'],
  [{ url, credentials: { ...credentials, secretAccessKey: 'HIDDEN\n' } }, 'line breaks'],
  [url, 'AWS_ACCESS_KEY_ID is missing', { AWS_SECRET_ACCESS_KEY: 'HIDDEN' }],
])('the store option %j is rejected without leaking a secret', (option, words, variables = {}) => {
  const check = (): unknown => storeSettings(option, variables)
  expect(check).toThrow(expect.objectContaining({ code: 'INVALID_ARGUMENT', field: 'store' }))
  expect(check).toThrow(words)
  expect(check).not.toThrow('HIDDEN')
})

test('settings do not expose credentials', () => {
  const settings = storeSettings({ url, credentials }, {})
  expect(inspect(settings, { depth: null, showHidden: true }) + JSON.stringify(settings.keys)).not.toContain('HIDDEN')
})

test('another thread can read the credentials, and shares the request counters', async () => {
  const settings = storeSettings({ url, credentials }, {})
  countRequest(settings.requests, 'put')
  const code = `const { parentPort, workerData } = require('node:worker_threads')
    Atomics.add(workerData.requests, 0, 2n)
    parentPort.postMessage(workerData)`
  const [clone] = await once(new Worker(code, { eval: true, workerData: settings }), 'message')
  expect(credentialsOf(clone)).toEqual(credentials)
  expect(requestCounts(settings.requests)).toEqual({ put: 3, get: 0, list: 0, delete: 0 })
})

test.each([
  ['bucket', 'eu-west-1', undefined, 'https://bucket.s3.eu-west-1.amazonaws.com'],
  ['my.bucket', 'us-east-1', undefined, 'https://s3.us-east-1.amazonaws.com/my.bucket'],
  ['bucket', 'cn-north-1', undefined, 'https://bucket.s3.cn-north-1.amazonaws.com.cn'],
  ['bucket', 'auto', 'http://127.0.0.1:9000', 'http://127.0.0.1:9000/bucket'],
])('the URL of %s in region %s with endpoint %s is %s', (bucket, region, endpoint, expected) => {
  expect(bucketUrl({ bucket, region, endpoint })).toBe(expected)
})

test('the addressing option puts the bucket in the host name or the path', () => {
  const at = (option: object, env = {}): string => bucketUrl(storeSettings({ url, ...option }, env))
  const endpoint = 'https://s3.example.com:9000/base'
  expect(at({ endpoint, addressing: 'virtual' })).toBe('https://bucket.s3.example.com:9000/base')
  expect(at({ endpoint }, { WALRUS_STORE_ADDRESSING: 'virtual' })).toBe('https://bucket.s3.example.com:9000/base')
  expect(at({ addressing: 'path' })).toBe('https://s3.us-east-1.amazonaws.com/bucket')
})

test.each([
  [{ addressing: 'host' }, /must be one of path, virtual/],
  [{ addressing: 'virtual', endpoint: 'http://127.0.0.1:1' }, /not an IP address/],
  [{ addressing: 'virtual', endpoint: 'http://[::1]:1' }, /not an IP address/],
  [{ addressing: 'virtual', url: 's3://My_Bucket' }, /only lowercase letters/],
  [{ encryption: true }, /must be one of AES256/],
  [{ encryption: 'AES256', kmsKeyId: 'key' }, /needs the encryption aws:kms/],
  [{ encryption: 'aws:kms', kmsKeyId: 'a\nb' }, /id, alias or ARN/],
])('the store option %j is refused', (option, message) => {
  expect(() => storeSettings({ url, ...option }, {})).toThrow(message)
})
