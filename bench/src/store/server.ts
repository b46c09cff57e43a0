// The SeaweedFS server and the proxy that the tests use. They are plain JavaScript outside this package, so they are loaded by URL.

import { randomUUID } from 'node:crypto'
import type { ObjectStore } from '@walrus-log/store'
import { openStore } from '@walrus-log/store/internal/s3/s3-store.js'
import { storeSettings } from '@walrus-log/store/internal/settings.js'

/** The `store` option. */
export interface Place {
  url: string
  endpoint: string
  region: string
  credentials: { accessKeyId: string; secretAccessKey: string }
}

export interface FaultProxy {
  endpoint: string
  delayMs: number
  decide: () => 'pass'
  close(): Promise<void>
}

export interface Server {
  /** Returns an unused prefix. */
  newPlace(): Place
  proxy: FaultProxy
}

const load = (path: string) => import(new URL(`../../../${path}`, import.meta.url).href)

/** The server keeps its files under `parent`. */
export async function withServer<Result>(parent: string, use: (server: Server) => Promise<Result>): Promise<Result> {
  const { startS3Server } = await load('scripts/tools/s3-server.mjs')
  const { startFaultProxy } = await load('packages/store/test/support/fault-proxy.js')
  process.env['AWS_EC2_METADATA_DISABLED'] = 'true'
  const { bucket, endpoint, region, credentials, stop } = await startS3Server({ parent })
  const proxy: FaultProxy = await startFaultProxy(endpoint)
  try {
    return await use({
      newPlace: () => ({ url: `s3://${bucket}/${randomUUID()}`, endpoint, region, credentials }),
      proxy,
    })
  } finally {
    await proxy.close()
    await stop()
  }
}

/** The S3 client that the log uses, for direct access to the bucket. */
export const plainClient = (place: Place): ObjectStore => openStore(storeSettings(place, {}))
