import fs from 'node:fs'
import path from 'node:path'
import { Walrus } from '@walrus-log/actors'
import { describe, expect, it } from 'vitest'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { walrus } from './support/walrus-command.js'

/** A node's folder in which a group's cursor is beyond the end of the local replica, as after a full disk. */
async function nodeFolder(marker = 'node.json') {
  const dir = temporaryDirectory()
  const folder = path.join(dir, 'node-2')
  const log = await Walrus.open(dir, { namespace: 'node-2', durability: 'os', writers: 'inline' })
  const trips = await log.topic('trips', { codec: 'utf8', segmentEntries: 10 })
  const producer = trips.producer({ producerId: 'taxi' })
  for (let n = 0; n < 35; n++) await producer.append(`${n}`)
  const consumer = trips.consumer('billing', { follow: false })
  for await (const _ of consumer);
  await consumer.close()
  await log.close()
  fs.rmSync(path.join(folder, 'trips', '0', '00000000000000000030.log'))
  fs.rmSync(path.join(folder, 'watermarks'))
  fs.writeFileSync(path.join(folder, marker), '{}')
  return { dir, folder, place: ['--dir', dir, '--namespace', 'node-2'] }
}

/** The contents of all files except the lock. */
function contentOf(folder: string): Record<string, string> {
  const names = fs.readdirSync(folder, { recursive: true, encoding: 'utf8' })
  const files = names.filter((name) => name !== 'LOCK' && fs.statSync(path.join(folder, name)).isFile())
  return Object.fromEntries(files.map((name) => [name, fs.readFileSync(path.join(folder, name), 'base64')]))
}

describe("A node's folder", () => {
  it.each(['node.json', '.adopted'])('that contains %s can only be opened read-only', async (marker) => {
    const { dir, folder } = await nodeFolder(marker)
    const before = contentOf(folder)
    await expect(Walrus.open(dir, { namespace: 'node-2' })).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      message: expect.stringMatching(/belongs to a cluster node.*Cluster\.connect/),
    })
    await using log = await Walrus.open(dir, { namespace: 'node-2', readOnly: true })
    expect((await log.topics()).map(({ name }) => name)).toEqual(['trips'])
    expect(contentOf(folder)).toEqual(before)
  })

  it('is refused by each command that would write to it', async () => {
    const { dir, folder, place } = await nodeFolder()
    const file = path.join(dir, 'lines.txt')
    fs.writeFileSync(file, 'one\ntwo\n')
    const before = contentOf(folder)
    const commands = [
      ['delete', 'trips'],
      ['redrive', 'trips'],
      ['read', 'trips', '--group', 'billing'],
      ['ingest', file],
    ]
    for (const command of commands) {
      const { code, stderr } = await walrus([...command, ...place])
      expect([command[0], code, stderr]).toEqual([command[0], 2, expect.stringContaining('belongs to a cluster node')])
    }
    expect(contentOf(folder)).toEqual(before)
  })

  it('is trimmed without changing any file outside the topic', async () => {
    const { folder, place } = await nodeFolder()
    const others = () => Object.entries(contentOf(folder)).filter(([name]) => !name.startsWith('trips'))
    const before = others()
    const { code, stdout, stderr } = await walrus(['trim', 'trips', '--before', '22', '--json', ...place])
    expect([code, JSON.parse(stdout).partitions]).toEqual([0, [{ partition: 0, first: 22, next: 30 }]])
    expect(stderr).toContain('repeat the trim with --cluster')
    expect(fs.existsSync(path.join(folder, 'trips', '0', '00000000000000000000.log'))).toBe(false)
    expect(others()).toEqual(before)
    for (const [args, refusal] of [
      [['trips', '--before', '31'], 'OFFSET_OUT_OF_RANGE'],
      [['trips', '--before', 'end', '--partition', '1'], 'has no partition 1'],
      [['__cursors', '--before', 'end'], 'there is no topic'],
    ] as const)
      expect((await walrus(['trim', ...args, ...place])).stderr).toContain(refusal)
    const dated = await walrus(['trim', 'trips', '--before', '2999-01-01', '--json', ...place])
    expect(JSON.parse(dated.stdout).partitions).toEqual([{ partition: 0, first: 30, next: 30 }])
  })
})
