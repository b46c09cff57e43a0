import { rmSync } from 'node:fs'
import path from 'node:path'
import { Walrus } from '@walrus-log/actors'
import { expect, test } from 'vitest'
import { until } from '../../cluster/test/nodes/node-processes.js'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { startWalrus, walrus } from './support/walrus-command.js'

/** Starts and stops a node. Resolves to its log output. */
async function serveOnce(dir: string): Promise<string> {
  const listeners = ['--raft-host', '127.0.0.1', '--raft-port', '0', '--client-host', '127.0.0.1', '--client-port', '0']
  const { child, output, ended } = startWalrus(['serve', '--data-dir', dir, '--threads', '1', ...listeners])
  await until('the node is ready', async () => output.stdout.includes('is ready'))
  child.kill('SIGTERM')
  return (await ended).stderr
}

test('a node that is started on a log that was not adopted logs a warning, and walrus cluster adopt explains how to recover', async () => {
  const dir = temporaryDirectory()
  const log = await Walrus.open(dir, { durability: 'os', writers: 'inline' })
  await log.topic('trips')
  await log.close()
  expect(await serveOnce(dir)).toMatch(/ warn node 1: .* starts empty.*'walrus cluster adopt --node-id 1 --dir \S+'/)

  const refused = await walrus(['cluster', 'adopt', '--dir', dir])
  expect(refused.code).toBe(2)
  expect(refused.stderr).toContain('move its folder away')

  rmSync(path.join(dir, 'node-1'), { recursive: true })
  expect((await walrus(['cluster', 'adopt', '--dir', dir])).code).toBe(0)
  expect(await serveOnce(dir)).not.toContain('starts empty')
})
