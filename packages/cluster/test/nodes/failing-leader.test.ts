import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { afterAll, test } from 'vitest'
import { type NodeProcesses, until } from './node-processes.js'
import { settle, sharedNodes } from './under-load.js'

const folder = mkdtempSync(path.join(tmpdir(), 'walrus-cluster-'))
afterAll(() => rmSync(folder, { recursive: true, force: true }))
const fullDisk = new URL('./full-disk.mjs', import.meta.url)
// Leases never fill up, so the leader stays the same until the fault.
const leases = { WALRUS_MAX_SEGMENT_ENTRIES: '1000000' }
const begin = sharedNodes({
  env: { ...leases, WALRUS_PRELOAD_THREADS: '1', NODE_OPTIONS: `--import ${fullDisk}`, WALRUS_TEST_FULL: folder },
})

async function untilLeaderChanges(nodes: NodeProcesses, topic: string, leader: number): Promise<void> {
  const other = [1, 2, 3].find((id) => id !== leader)!
  await until('another node leads', async () => (await nodes.holderOf(topic, other)) !== leader)
}

test('no acknowledged entry is lost when the leader is paused long enough to cause a failover, and then resumes', async () => {
  const underLoad = await begin()
  const { nodes, topic } = underLoad
  const leader = await nodes.holderOf(topic)
  const { child } = nodes.running.get(leader)!
  child.kill('SIGSTOP')
  await untilLeaderChanges(nodes, topic, leader)
  child.kill('SIGCONT')
  await settle(underLoad)
})

test.each([
  ['is full', ''],
  ['hangs', 'hangs'],
])("no acknowledged entry is lost when the leader's disk %s for a while", async (_, what) => {
  const underLoad = await begin()
  const { nodes, topic, load } = underLoad
  const leader = await nodes.holderOf(topic)
  const marker = path.join(folder, String(leader))
  writeFileSync(marker, what)
  await untilLeaderChanges(nodes, topic, leader)
  await load.more(100)
  rmSync(marker)
  await settle(underLoad)
})
