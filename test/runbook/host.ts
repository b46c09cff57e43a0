// An application on one host, with its log in `./data`.

import fs from 'node:fs'
import { describe } from 'vitest'
import type { OpenOptions, StoreOptions } from 'walrus-log'
import { until } from '../../packages/cluster/test/nodes/node-processes.js'
import { type Application, chain, type Procedure, type Site } from './site.js'
import { PATIENCE_MS } from './workload.js'

export const LOG = 'data/default'

export class Host {
  application!: Application
  url = 's3://bucket/shop'

  constructor(
    readonly site: Site,
    readonly hasStore: boolean,
  ) {}

  /** Starts the application, and runs the first round of the workload. */
  static async create(site: Site, hasStore: boolean): Promise<Host> {
    const host = new Host(site, hasStore)
    await host.start()
    await host.application.call('create', hasStore)
    await host.application.work()
    if (hasStore) await until('old segments have left the disk', async () => host.segmentWith(0).size < 1000)
    return host
  }

  /** Starts another application, on any directory. */
  open(dir: string, options: OpenOptions = {}, store: Partial<StoreOptions> = {}): Promise<Application> {
    const mirrored = this.hasStore && { store: { url: this.url, everyMs: 200, timeoutMs: PATIENCE_MS, ...store } }
    return this.site.application({ dir, options: { writerThreadsMax: 1, ...mirrored, ...options } })
  }

  async start(options: OpenOptions = {}, store: Partial<StoreOptions> = {}): Promise<Application> {
    this.application = await this.open('./data', options, store)
    return this.application
  }

  /** The segment of `trips` that begins at this offset. */
  segmentWith(base: number): { file: string; size: number } {
    const file = `${LOG}/trips/0/${String(base).padStart(20, '0')}.log`
    return { file, size: fs.statSync(this.site.path(file)).size }
  }
}

/** Declares procedures that run one after another on a host without a store, and on one with a store. */
export function onHosts(
  declare: (procedure: Procedure<Host>, hasStore: boolean) => void,
  stores = [false, true],
): void {
  for (const hasStore of stores)
    describe(hasStore ? 'a host with a store' : 'a plain host', () =>
      declare(
        chain((site) => Host.create(site, hasStore)),
        hasStore,
      ),
    )
}
