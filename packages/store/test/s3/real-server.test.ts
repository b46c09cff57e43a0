import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, onTestFinished, test } from 'vitest'
import { checkStore, requireAtomicWrites } from '#store/check-store.js'
import { openStore } from '#store/s3/s3-store.js'
import { storeSettings } from '#store/settings.js'
import { caCertificateOf, makeNodeCertificate } from '../../../cluster/dist/security/certificates.js'
import { makeSecret } from '../../../cluster/dist/security/secret.js'
import { temporaryDirectory } from '../../../cluster/test/support/temporary.js'
import { startFaultProxy, type Verdict } from '../support/fault-proxy.js'
import { testStore } from '../support/s3-server.js'

const ANY = { bytesMax: 2 ** 20 }

function open(options: object) {
  const store = openStore(storeSettings(options, {}))
  onTestFinished(() => store.close())
  return store
}

test('wrong keys, a missing bucket and a missing permission are reported as different faults', async () => {
  const { options, credentials, readerCredentials } = await testStore()
  const faultWith = (changes: object) =>
    requireAtomicWrites(open({ ...options, ...changes }), options).catch(({ fault }) => fault)
  expect(await faultWith({ credentials: { ...credentials, accessKeyId: 'unknown' } })).toBe('credentials')
  expect(await faultWith({ credentials: { ...credentials, secretAccessKey: 'wrong' } })).toBe('credentials')
  expect(await faultWith({ url: 's3://missing/shop' })).toBe('bucket')
  await expect(open({ ...options, url: 's3://missing/shop' }).get('a', ANY)).rejects.toMatchObject({ fault: 'bucket' })
  const { steps } = await checkStore(open({ ...options, credentials: readerCredentials }), options)
  expect(steps).toMatchObject([
    { ok: true },
    { name: 'write', ok: false, detail: expect.stringContaining('s3:PutObject') },
  ])
})

test('calls succeed despite 503s, resets, and lost or truncated responses', async () => {
  const { options } = await testStore()
  const proxy = await startFaultProxy(options.endpoint)
  onTestFinished(proxy.close)
  const verdicts: Verdict[] = ['503', 'reset', 'lose-answer', 'pass', 'cut-answer', 'pass', 'cut-answer', 'pass']
  proxy.decide = () => verdicts.shift()!
  proxy.delayMs = 1
  const store = open({ ...options, endpoint: proxy.endpoint })
  const bytes = randomBytes(300_000)
  // The fourth attempt finds the object that the third attempt stored.
  expect(await store.put('a', [bytes], { ifAbsent: true })).toBe('exists')
  expect(bytes.equals((await store.get('a', ANY))!)).toBe(true)
  expect((await store.list('')).objects).toEqual([{ key: 'a', bytes: bytes.length }])
  expect(verdicts).toEqual([])
})

test("HTTPS works if the server's certificate is trusted, and no request is sent if it is not", async () => {
  const { options, env } = await testStore()
  const secret = makeSecret()
  const proxy = await startFaultProxy(options.endpoint, { tls: makeNodeCertificate(secret, ['127.0.0.1']) })
  onTestFinished(proxy.close)
  const methods: string[] = []
  proxy.decide = ({ method }) => {
    methods.push(method)
    return 'pass'
  }
  const untrusted = { fault: 'certificate', message: expect.stringContaining('NODE_EXTRA_CA_CERTS') }
  await expect(open({ ...options, endpoint: proxy.endpoint }).delete('a')).rejects.toMatchObject(untrusted)

  const NODE_EXTRA_CA_CERTS = join(temporaryDirectory(), 'ca.pem')
  writeFileSync(NODE_EXTRA_CA_CERTS, caCertificateOf(secret))
  const dist = new URL('../../dist/', import.meta.url)
  const code = `import { openStore } from '${dist}s3/s3-store.js'
    import { storeSettings } from '${dist}settings.js'
    const store = openStore(storeSettings('${options.url}'))
    await store.put('a', [Buffer.alloc(2e6), Buffer.from('over TLS')])
    console.log(String(await store.get('a', { bytesMax: 8, range: { position: 2e6, length: 8 } })))`
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', code], {
    env: { ...env, AWS_ENDPOINT_URL: proxy.endpoint, NODE_EXTRA_CA_CERTS },
  })
  expect([stdout.trim(), methods]).toEqual(['over TLS', ['PUT', 'GET']])
})
