import { spawnSync } from 'node:child_process'
import fs from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'

const manifest = fs.readFileSync(new URL('../../deploy/kubernetes.yaml', import.meta.url), 'utf8')
const script = /- \|\n((?: {14}.*\n)+)/.exec(manifest)![1]

/** Returns a function that runs the pod's script on a volume with these entries, using a fake `walrus` that prints its arguments. */
function pod(hostname: string, ...entries: string[]) {
  const root = fs.mkdtempSync(path.join(os.tmpdir(), 'walrus-pod-'))
  onTestFinished(() => fs.rmSync(root, { recursive: true }))
  fs.mkdirSync(path.join(root, 'data', 'lost+found'), { recursive: true })
  for (const entry of entries) {
    if (entry === 'begin') fs.writeFileSync(path.join(root, 'data', entry), '')
    else fs.mkdirSync(path.join(root, 'data', entry))
  }
  fs.writeFileSync(path.join(root, 'walrus'), '#!/bin/sh\necho "$@"\n', { mode: 0o755 })
  const env = { HOSTNAME: hostname, PATH: `${root}:${path.dirname(process.execPath)}:${process.env['PATH']}` }
  return () => spawnSync('/bin/sh', ['-euc', script.replaceAll('/data', 'data')], { cwd: root, env, encoding: 'utf8' })
}

describe.skipIf(process.platform === 'win32')('a pod', () => {
  it('takes its node id from its volume, and joins the cluster', () => {
    expect(pod('walrus-0', 'node-4')().stdout).toMatch(/--node-id 4 .* --join walrus-1\./)
    expect(pod('walrus-2', 'node-3')().stdout).toMatch(/--node-id 3 .* --join walrus-0\./)
  })

  it('starts as a new node if its volume is empty, and does not create a cluster', () => {
    expect(pod('walrus-0')().stdout).toMatch(/--node-id \d{4,6} .* --join walrus-1\./)
  })

  it('may create a cluster only on its first start, and only if /data/begin exists', () => {
    const start = pod('walrus-0', 'node-1234', 'begin')
    expect(start().stdout).toMatch(/--node-id 1234 .* --log-format json\n/)
    expect(start().stdout).toContain('--join')
  })

  it('refuses to start if its volume contains two nodes', () => {
    expect(pod('walrus-0', 'node-1', 'node-4')()).toMatchObject({ status: 2, stdout: '' })
  })
})
