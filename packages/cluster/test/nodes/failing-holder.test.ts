import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { afterAll, test } from 'vitest'
import { type NodeProcesses, until } from './node-processes.js'
import { settle, sharedNodes } from './under-load.js'

const folder = mkdtempSync(path.join(tmpdir(), 'walrus-cluster-'))
afterAll(() => rmSync(folder, { recursive: true, force: true }))
const fullDisk = new URL('./full-disk.mjs', import.meta.url)
// Leases that do not end: whoever holds one goes on until the fault.
const leases = { WALRUS_MAX_SEGMENT_ENTRIES: '1000000' }
const begin = sharedNodes({
  env: { ...leases, WALRUS_PRELOAD_THREADS: '1', NODE_OPTIONS: `--import ${fullDisk}`, WALRUS_TEST_FULL: folder },
})

async function anotherHolds(nodes: NodeProcesses, topic: string, holder: number): Promise<void> {
  const other = [1, 2, 3].find((id) => id !== holder)!
  await until('another node holds', async () => (await nodes.holderOf(topic, other)) !== holder)
}

test('the holder is stopped for longer than a lease, and wakes up', async () => {
  const underLoad = await begin()
  const { nodes, topic } = underLoad
  const holder = await nodes.holderOf(topic)
  const { child } = nodes.running.get(holder)!
  child.kill('SIGSTOP')
  await anotherHolds(nodes, topic, holder)
  child.kill('SIGCONT')
  await settle(underLoad)
})

test.each([
  ['is full', ''],
  ['hangs', 'hangs'],
])('the disk of the holder %s for a while', async (_, what) => {
  const underLoad = await begin()
  const { nodes, topic, load } = underLoad
  const holder = await nodes.holderOf(topic)
  const marker = path.join(folder, String(holder))
  writeFileSync(marker, what)
  await anotherHolds(nodes, topic, holder)
  await load.more(100)
  rmSync(marker)
  await settle(underLoad)
})
