import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { testStore } from '../../packages/store/test/support/s3-server.js'
import { copied } from '../support/copied.js'

const run = (url: string, env: NodeJS.ProcessEnv) =>
  promisify(execFile)(process.execPath, [join(copied(import.meta.url), 'main.js'), url], {
    env: { ...process.env, ...env },
  })

test('a service continues from the bucket after it is killed and its directory is lost', async () => {
  const { options, env } = await testStore()
  const { stdout } = await run(options.url, env)
  expect(stdout).toMatch(/Host 3 has an empty directory, and continues with order 2\d\./)
  expect(stdout).toMatch(/3\d orders and [1-9]\d* invoices: none lost, none doubled/)
})

test('the example refuses to start without an endpoint', async () => {
  const { env } = await testStore()
  // The URL names no bucket, so no request could be sent even if the example did not check the endpoint.
  await expect(run('s3://', { ...env, AWS_ENDPOINT_URL: '' })).rejects.toMatchObject({
    code: 2,
    stderr: expect.stringContaining('AWS_ENDPOINT_URL'),
  })
})
