import { spawnSync } from 'node:child_process'
import fs from 'node:fs'
import path from 'node:path'
import { expect, it } from 'vitest'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { commandFile } from '../../packages/command/test/support/walrus-command.js'

const read = (name: string): string => fs.readFileSync(new URL(`../../deploy/${name}`, import.meta.url), 'utf8')

it('every template gives its nodes the secret, and none allows plain connections', () => {
  expect(read('Dockerfile')).toMatch(/^ENV WALRUS_SECRET_FILE=\/etc\/walrus\/secret$/m)
  expect(read('walrus.service')).toMatch(/^ExecStart=.* --secret-file \/etc\/walrus\/secret /m)
  expect(read('compose.yaml').match(/\[data\d:\/data, secret:\/etc\/walrus:ro\]/g)).toHaveLength(3)
  expect(read('kubernetes.yaml')).toMatch(
    /WALRUS_SECRET_FILE, value: \/etc\/walrus\/secret .*mountPath: \/etc\/walrus,/s,
  )
  for (const name of ['walrus.service', 'compose.yaml', 'kubernetes.yaml'])
    expect(read(name)).not.toContain('allow-plain')
})

it.skipIf(process.platform === 'win32')('Compose creates the secret and the cluster on the first start only', () => {
  const cwd = temporaryDirectory()
  const script = /- (test -e .*)/.exec(read('compose.yaml'))![1].replaceAll('/etc/walrus/', '').replace('/data', 'data')
  const start = (): string => {
    const shell = `walrus() { "$NODE" "$COMMAND" "$@"; }; ${script}`
    expect(
      spawnSync('/bin/sh', ['-c', shell], { cwd, env: { NODE: process.execPath, COMMAND: commandFile } }).status,
    ).toBe(0)
    return fs.readFileSync(path.join(cwd, 'secret'), 'utf8')
  }
  const secret = start()
  expect(secret).toMatch(/^wsk1\./)
  expect(JSON.parse(fs.readFileSync(path.join(cwd, 'data/node-1/node.json'), 'utf8'))).toMatchObject({ mayFound: true })
  fs.rmSync(path.join(cwd, 'data'), { recursive: true })
  expect(start()).toBe(secret)
  expect(fs.existsSync(path.join(cwd, 'data'))).toBe(false)
  expect(read('compose.yaml').match(/^ +command: .* --join /gm)).toHaveLength(3)
})

it('there are alerts for when one node is missing, and for when no node can be found in DNS', () => {
  expect(read('alerts.yaml')).toMatch(/expr: .*walrus_members_missing\) > 0/)
  expect(read('alerts.yaml')).toMatch(/expr: absent\(up\{job="walrus"\}\)/)
})

it('there are alerts for a pool that fills, and for stalled transactions, which name their topic', () => {
  expect(read('alerts.yaml')).toContain('expr: walrus_pool_used_ratio >= 0.8')
  expect(read('alerts.yaml')).toMatch(/topic\) \(walrus_transactions_stalled_seconds\).*(\n.*){1,3}\$labels\.topic/)
})
