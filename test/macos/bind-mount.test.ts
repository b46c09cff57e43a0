// In a container, a Mac's bind mount lets a process create a socket, but fails `chmod` on it.

import fs from 'node:fs'
import path from 'node:path'
import { fileIdOf, shareDirectory } from '@walrus-log/core'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { machineOf } from '#cluster/shared/this-machine.js'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'

async function listenWithoutChmod(umask: number, lockMode: number) {
  const directory = temporaryDirectory()
  onTestFinished(shareDirectory(directory).release)
  fs.chmodSync(path.join(directory, 'LOCK'), lockMode)
  const machine = machineOf({ directory, directoryId: fileIdOf(directory) } as Parameters<typeof machineOf>[0])
  onTestFinished(machine.close)
  onTestFinished(machine.own().release)
  const chmod = vi.spyOn(fs, 'chmodSync').mockImplementation(() => {
    throw Object.assign(new Error('invalid argument'), { code: 'EINVAL' })
  })
  const before = process.umask(umask)
  try {
    const ignore = (): void => {}
    onTestFinished(await machine.listen((channel) => channel.close(), ignore, ignore))
    expect(chmod).toHaveBeenCalled()
    return machine
  } finally {
    process.umask(before)
    chmod.mockRestore()
  }
}

describe.skipIf(process.platform === 'win32')('a socket whose mode cannot be changed', () => {
  test('is used', async () => {
    const channel = await (await listenWithoutChmod(0o022, 0o644)).connect(false)
    expect(channel).toBeDefined()
    channel!.close()
  })

  test('is refused if it admits users who may not write the log', async () => {
    await expect(listenWithoutChmod(0o002, 0o644)).rejects.toThrow(/INVALID_ARGUMENT.*stricter umask/)
  })
})
