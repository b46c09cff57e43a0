import { randomUUID } from 'node:crypto'
import type { S3Access } from '../../../../scripts/tools/s3-server.mjs'

export interface TestStore extends S3Access {
  /** The `store` option, with a prefix that nothing else uses. */
  options: Pick<S3Access, 'endpoint' | 'region' | 'credentials'> & { url: string }
}

let access: Promise<S3Access> | undefined

/** A new prefix on the SeaweedFS server that all test files share. To inject faults, put `startFaultProxy` in front of it. */
export async function testStore(): Promise<TestStore> {
  access ??= askForServer()
  const server = await access
  const { bucket, endpoint, region, credentials } = server
  return { ...server, options: { url: `s3://${bucket}/${randomUUID()}`, endpoint, region, credentials } }
}

/** Requests the server's details from scripts/vitest-setup.mjs. */
async function askForServer(): Promise<S3Access> {
  const url = process.env['WALRUS_TEST_S3']
  if (url === undefined) throw new Error('this run has no S3 server: mutants must be found on the simulated store')
  const response = await fetch(url)
  if (!response.ok) throw new Error(await response.text())
  return (await response.json()) as S3Access
}
