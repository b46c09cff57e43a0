// The steps of backup.md that several procedures end with.

import { expect } from 'vitest'
import { type Nodes, STORE, serveLine } from './cluster.js'
import { section } from './pages.js'

const taking = section('backup.md', 'Take a backup')
const adopting = section('backup.md', 'Restore a whole cluster')

export const BACK_UP_CLUSTER = taking.command('walrus backup ./copy --cluster')

export async function backUp(nodes: Nodes, target = 'copy'): Promise<void> {
  await nodes.run(BACK_UP_CLUSTER.replace('copy', target))
  await nodes.site.run(taking.command('walrus verify').replace('copy', target))
}

/**
 * Starts `count` nodes of a new cluster from the backup `copy`. Runs `walrus cluster adopt` three times: the first run is killed, the
 * second completes, and the third has nothing left to do.
 */
export async function adopt(nodes: Nodes, { flags = '', count = 3 } = {}): Promise<void> {
  const { site } = nodes
  const line = `${adopting.command('walrus cluster adopt')} ${flags}`.trim()
  site.shell(adopting.command('cp -a copy'))
  await site.run(line, null, { WALRUS_TEST_KILL_AT: 'new1/node-1$' })
  await site.run(line)
  await site.run(line)
  const serve = adopting.command('walrus serve')
  if (nodes.variant.hasStore) {
    // The operator uses the old cluster's prefix by mistake.
    const { store } = nodes
    nodes.store = STORE
    // The old cluster may still be adding and deleting objects, so use a separate access key to tell this node's requests apart.
    const before = site.bucket.requests.length
    expect(await nodes.expectRefused(1, serve, { AWS_ACCESS_KEY_ID: 'adopted' })).toContain(STORE)
    const requests = site.bucket.requests.slice(before).filter(({ accessKey }) => accessKey === 'adopted')
    expect(requests).not.toEqual([])
    expect(requests.filter(({ method }) => method !== 'GET')).toEqual([])
    nodes.store = store
  }
  await nodes.serve(1, serve)
  expect((await site.run(line, 2)).stderr).toContain('already exists')
  const others = [2, 3].slice(0, count - 1)
  await Promise.all(others.map((id) => nodes.serve(id, serveLine(id).replace('disk', 'new'))))
  await nodes.createToken()
}
